package diagnosis

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// suspects looks for settings that may be intended, but that often explain why a program fails. Call it only for such a pod.
func (v visit) suspects(pod *corev1.Pod) {
	v.amend(func() {
		v.callsOf(pod)
		v.egress(pod)
		v.trailingNewlines(pod)
		v.hostDNS(pod)
		v.windowsScripts(pod)
		v.staleSettings([]*corev1.Pod{pod})
	}, markSuspect)
}

func markSuspect(f *holtapi.Finding) bool {
	f.Suspect = true
	return true
}

// nameSuspect adds the first suspect, or else the latest change, to a main finding that has no cause of its own, because a list shows only that finding.
func (v visit) nameSuspect() {
	main := &v.d.Findings[0]
	i := slices.IndexFunc(v.d.Findings, func(f holtapi.Finding) bool { return f.Suspect && !f.ResolvesItself })
	if main.Unexplained == "" {
		return
	}
	if i < 1 {
		admitsIgnorance := main.Cause == main.Unexplained+holtapi.UnknownCause
		if admitsIgnorance && len(v.d.Changes) > 0 {
			main.Cause += "; " + v.d.Changes[0].Object + " changed shortly before"
			main.Next = "check that change first; then check the program's log, and the services that the program depends on"
		}
		return
	}
	suspect := v.d.Findings[i]
	suspect.Chain = slices.DeleteFunc(slices.Clone(suspect.Chain), func(link string) bool { return slices.Contains(main.Chain, link) })
	main.Cause = main.Unexplained + holtapi.PossibleCause + suspect.Reason()
	main.Next = suspect.Next
	isGuess := suspect.Since.IsZero() // Holt has seen only a setting, and no failure that comes from it
	if isGuess {
		main.Next += "; if that is not the cause, check the program's log"
	}
	main.Next += main.AfterFix
	main.OfReach = main.OfReach || suspect.OfReach
}

// windowsScripts warns about a script in a ConfigMap whose lines end with CRLF. The kernel then finds no interpreter.
func (v visit) windowsScripts(pod *corev1.Pod) {
	for _, name := range podrules.References(pod, "configmaps") {
		at := v.at("configmaps", pod.Namespace, name)
		o, exists := v.View.Get(at.key)
		if !exists {
			continue
		}
		data := o.Value.(*corev1.ConfigMap).Data
		for _, key := range slices.Sorted(maps.Keys(data)) {
			firstLine, _, _ := strings.Cut(data[key], "\n")
			if strings.HasPrefix(firstLine, "#!") && strings.HasSuffix(firstLine, "\r") && v.mayQuietly("get", at.key) {
				at.warn("its script "+key+" has Windows line endings", "convert the script's line endings from CRLF to LF", "")
			}
		}
	}
}

// hostDNS warns about a pod that cannot resolve the names of Services, although its dnsPolicy seems to say so.
func (v visit) hostDNS(pod *corev1.Pod) {
	if pod.Spec.HostNetwork && pod.Spec.DNSPolicy == corev1.DNSClusterFirst {
		v.warn("uses the host's network, and so the host's DNS server, which does not know the names of Services",
			"if the program connects to Services by name, set dnsPolicy to ClusterFirstWithHostNet", "")
	}
}

// sharedVolume warns about a rolling update whose new pod fails while an old pod has the same PVC mounted.
func (v visit) sharedVolume(d *appsv1.Deployment, all []*corev1.Pod) {
	isRolling := d.Status.UpdatedReplicas < d.Status.Replicas && d.Spec.Strategy.Type != appsv1.RecreateDeploymentStrategyType
	i := slices.IndexFunc(all, podutil.Ready)
	if !isRolling || i < 0 || !slices.ContainsFunc(v.d.Findings, func(f holtapi.Finding) bool { return f.Unexplained != "" }) {
		return
	}
	if names := podrules.VolumeClaims(&corev1.Pod{Spec: d.Spec.Template.Spec}); len(names) > 0 && slices.Contains(podrules.VolumeClaims(all[i]), names[0]) {
		v.addFinding(holtapi.Finding{Severity: holtapi.SeverityWarning, Suspect: true,
			Cause: "the old pod " + all[i].Name + " is still using " + label(claims, names[0]),
			Next: "check the log; if the program needs its data for itself, set the strategy to Recreate, so that the old pod stops first; " +
				"after it has stopped, delete the crashing pod to skip its backoff"})
	}
}

// trailingNewlines warns about a variable whose value in a Secret is a single line that ends with a newline, as echo and most
// editors add one. The value may be intended, so call it only for a program that is failing.
func (v visit) trailingNewlines(pod *corev1.Pod) {
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, from := range c.EnvFrom {
			if from.SecretRef != nil {
				v.at("secrets", pod.Namespace, from.SecretRef.Name).trailingNewline("")
			}
		}
		for _, e := range c.Env {
			if e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil {
				v.at("secrets", pod.Namespace, e.ValueFrom.SecretKeyRef.Name).trailingNewline(e.ValueFrom.SecretKeyRef.Key)
			}
		}
	}
}

// trailingNewline checks one key of the visit's Secret, or all of them if key is empty.
func (v visit) trailingNewline(key string) {
	o, exists := v.View.Get(v.key)
	if !exists {
		return
	}
	data := o.Value.(*corev1.Secret).Data
	for _, name := range slices.Sorted(maps.Keys(data)) {
		value := data[name]
		endsItsOnlyLine := len(value) > 1 && bytes.IndexByte(value, '\n') == len(value)-1
		if (key == "" || key == name) && endsItsOnlyLine && v.mayQuietly("get", v.key) {
			v.warn("the value of its key "+name+" ends with a newline", "unless the newline is intended, store the value again without it, as echo -n does", "")
		}
	}
}
