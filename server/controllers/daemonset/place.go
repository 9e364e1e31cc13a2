package daemonset

import (
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
)

// place is a node and the DaemonSet's pods that are on it or are meant for it, the oldest first.
type place struct {
	name   string
	exists bool
	// wanted says that a pod is to run here; tolerated, that one that does already may go on.
	wanted, tolerated bool
	pods              []*corev1.Pod
}

// kept are the pods that neither ended nor are about to.
func (at *place) kept() []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(at.pods), func(p *corev1.Pod) bool { return !podutil.Active(p) })
}

// fits reports whether a pod is to run on the node, and whether one that does may go on.
func (s *set) fits(node *corev1.Node) (wanted, tolerated bool) {
	if name := s.spec.NodeName; (name != "" && name != node.Name) || !nodeselector.MatchesPod(node, &s.spec) {
		return false, false
	}
	wanted = true
	tolerated = true
	for i := range node.Spec.Taints {
		taint := &node.Spec.Taints[i]
		if taint.Effect == corev1.TaintEffectPreferNoSchedule ||
			slices.ContainsFunc(s.spec.Tolerations, func(t corev1.Toleration) bool { return nodeselector.Tolerates(&t, taint) }) {
			continue
		}
		wanted = false
		tolerated = tolerated && taint.Effect != corev1.TaintEffectNoExecute
	}
	return wanted, tolerated
}

// withTolerations gives daemons what lets them run on nodes that are not well: they are what makes or mends the node.
func withTolerations(spec *corev1.PodSpec) corev1.PodSpec {
	out := *spec.DeepCopy()
	add := func(key string, effect corev1.TaintEffect) {
		t := corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: effect}
		if !slices.Contains(out.Tolerations, t) {
			out.Tolerations = append(out.Tolerations, t)
		}
	}
	add(corev1.TaintNodeNotReady, corev1.TaintEffectNoExecute)
	add(corev1.TaintNodeUnreachable, corev1.TaintEffectNoExecute)
	add(corev1.TaintNodeDiskPressure, corev1.TaintEffectNoSchedule)
	add(corev1.TaintNodeMemoryPressure, corev1.TaintEffectNoSchedule)
	add(corev1.TaintNodePIDPressure, corev1.TaintEffectNoSchedule)
	add(corev1.TaintNodeUnschedulable, corev1.TaintEffectNoSchedule)
	if out.HostNetwork {
		add(corev1.TaintNodeNetworkUnavailable, corev1.TaintEffectNoSchedule)
	}
	return out
}

const nameField = "metadata.name"

// target is the node that a pod is on or is meant for.
func target(pod *corev1.Pod) string {
	a := pod.Spec.Affinity
	if pod.Spec.NodeName != "" || a == nil || a.NodeAffinity == nil || a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution == nil {
		return pod.Spec.NodeName
	}
	for _, term := range a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
		for _, field := range term.MatchFields {
			if field.Key == nameField && field.Operator == corev1.NodeSelectorOpIn && len(field.Values) == 1 {
				return field.Values[0]
			}
		}
	}
	return ""
}

// make plans a pod for a node.
func (s *set) make(at *place) {
	if s.made == burst {
		return // the rest comes with the next plan, which this one's pods bring about
	}
	pod := controllers.PodFromTemplate(&s.ds.Spec.Template, s.ref, s.ds.Namespace, s.freeName())
	pod.Spec = *s.spec.DeepCopy()
	pin(&pod.Spec, at.name)
	if pod.Labels == nil {
		pod.Labels = map[string]string{}
	}
	pod.Labels[hashLabel] = s.hash
	if n, err := strconv.ParseInt(s.ds.Annotations[appsv1.DeprecatedTemplateGeneration], 10, 64); err == nil {
		pod.Labels["pod-template-generation"] = strconv.FormatInt(n, 10)
	}
	s.plan.Create("pods", pod)
	s.plan.Report(resource, s.ds, corev1.EventTypeNormal, "SuccessfulCreate", "Created pod: "+pod.Name)
}

// freeName returns a name that no pod has, another one at each call.
func (s *set) freeName() string {
	for {
		name := controllers.GeneratedName(s.ref, s.view.Revision(), s.made)
		s.made++
		if _, taken := s.view.Get(fsm.Key{Resource: "pods", Namespace: s.ds.Namespace, Name: name}); !taken {
			return name
		}
	}
}

// pin lets a pod run on one node only. What the template required of nodes is fulfilled there already.
func pin(spec *corev1.PodSpec, node string) {
	if spec.Affinity == nil {
		spec.Affinity = &corev1.Affinity{}
	}
	if spec.Affinity.NodeAffinity == nil {
		spec.Affinity.NodeAffinity = &corev1.NodeAffinity{}
	}
	spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution = &corev1.NodeSelector{
		NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchFields: []corev1.NodeSelectorRequirement{
			{Key: nameField, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}}}}}
}
