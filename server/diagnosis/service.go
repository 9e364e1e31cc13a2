package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/jobutil"
)

const (
	// maxSampled bounds the ready pods that are examined for one port, and maxProbes the connections of an Examiner.
	maxSampled = 3
	maxProbes  = 32
	noEndpoint = "has no ready endpoint"
)

func (v visit) service(s *corev1.Service) {
	if s.Spec.Type == corev1.ServiceTypeExternalName {
		v.state("is an alias for %s", s.Spec.ExternalName)
		v.externalName(s)
		return
	}
	v.state("a %s Service", s.Spec.Type)
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		v.state("a headless Service")
	}
	v.proxied(s)
	v.headlessPorts(s)
	if s.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal {
		v.note("its externalTrafficPolicy is Local, so outside clients get an answer only from the nodes that run one of its pods")
	}
	if s.Spec.Type == corev1.ServiceTypeLoadBalancer {
		v.loadBalancer(s)
		v.unannouncedAddresses(s)
		v.unpublishedBackends(s)
	}
	if owner := metav1.GetControllerOfNoCopy(s); owner != nil && owner.Kind == "Gateway" && len(s.Spec.Selector) == 0 {
		v.unchecked("the Gateway %s, which gets its address from this Service", owner.Name)
		return
	}
	traffic := v.trafficTo(s, fsm.Key{})
	if v.Survey && traffic == nil && s.Spec.Type != corev1.ServiceTypeLoadBalancer {
		v.unusedService(s)
		return
	}
	v.withTraffic(s, traffic, func(v visit) { v.servicePorts(s) })
	v.rateUnratedErrors(holtapi.LevelDown)
}

func (v visit) servicePorts(s *corev1.Service) {
	v.brokenPaths(s)
	if len(s.Spec.Ports) == 0 || serviceproxy.ForwardsAllPorts(s) { // which of all ports are open is the app's business
		v.endpoints(s, nil, false)
		return
	}
	for i, port := range s.Spec.Ports {
		if i == holtapi.MaxDiagnosisEntries {
			v.unchecked("a Service's remaining ports (only the first %d are checked)", holtapi.MaxDiagnosisEntries)
			break
		}
		v.endpoints(s, &port, false)
	}
}

// unusedService surveys a Service that no client has failed to reach. One that selects nothing may be a leftover, unless a
// workload has the same name. One of several ports may never be used, such as that for metrics.
func (v visit) unusedService(s *corev1.Service) {
	if len(s.Spec.Selector) == 0 || v.Now.Sub(s.CreationTimestamp.Time) < installTime {
		return
	}
	app := v.appBehind(s)
	if app != nil && apps.StatusOf(v.View, app, v.Now).Ready == 0 {
		return // the app reports that itself, unless it has finished or is scaled to zero on purpose
	}
	hasNamesake := slices.ContainsFunc([]string{deployments, statefulSets, daemonSets}, func(resource string) bool {
		_, exists := v.View.Get(v.keyOf(resource, s.Name))
		return exists
	})
	v.amend(func() { v.servicePorts(s) }, func(f *holtapi.Finding) bool {
		f.Advisory = app == nil && !hasNamesake
		if f.Advisory || app != nil && len(s.Spec.Ports) > 1 {
			f.Severity = holtapi.SeverityWarning
		}
		return !f.OfPods
	})
	v.rateUnratedErrors(holtapi.LevelDown)
}

// proxied warns about labels that hide the Service or its endpoints from the proxy.
func (v visit) proxied(s *corev1.Service) {
	switch {
	case v.Survey, !serviceproxy.HasClusterIP(s): // the labels may be intended
	case serviceproxy.Delegated(s):
		v.warn("is labeled for the proxy "+s.Labels[serviceproxy.NameLabel]+", so Holt does not serve its addresses",
			"start that proxy, or remove the label",
			v.kubectl("label")+" "+serviceproxy.NameLabel+"-")
	case v.may(endpointSlices, s.Namespace, ""):
		for o := range v.View.ByIndex(endpointSlices, kinds.ByService, s.Namespace+"/"+s.Name) {
			if serviceproxy.Ignores(o.Value.(*discoveryv1.EndpointSlice)) {
				slice := v.at(endpointSlices, s.Namespace, o.Name)
				slice.warn("has the label "+corev1.IsHeadlessService+", so the proxy ignores it", "remove the label",
					slice.kubectl("label")+" "+corev1.IsHeadlessService+"-")
			}
		}
	}
}

func (v visit) loadBalancer(s *corev1.Service) {
	v.checked("the load balancer's address")
	cause := ""
	next := "start the controller of its loadBalancerClass, or remove the class"
	if len(s.Status.LoadBalancer.Ingress) == 0 {
		cause = "is waiting for an address"
	}
	if s.Spec.LoadBalancerClass == nil {
		next = "choose another port or address, free up the one that is in use, or add an address range (docs/network/load-balancers.md)"
	}
	if c := meta.FindStatusCondition(s.Status.Conditions, loadbalancer.Condition); c != nil && c.Status == metav1.ConditionFalse {
		cause = holtapi.Joined(cause, v.conditionMessage(c))
	}
	if cause != "" {
		v.fail(cause, next, v.kubectl("describe"))
	}
}

// endpoints examines one port of a Service. port is nil for a headless Service without ports.
func (v visit) endpoints(s *corev1.Service, port *corev1.ServicePort, forSite bool) {
	if !v.may(endpointSlices, s.Namespace, "") {
		return
	}
	v.checked("endpoints")
	type endpoint struct {
		pod  string
		port uint16
	}
	var sample []endpoint
	ready := 0
	unready := false
	for o := range v.View.ByIndex(endpointSlices, kinds.ByService, s.Namespace+"/"+s.Name) {
		slice := o.Value.(*discoveryv1.EndpointSlice)
		number := uint16(0)
		if port != nil {
			number = ingress.TargetPort(slice, *port)
			if number == 0 {
				continue
			}
		}
		for _, e := range slice.Endpoints {
			if !ptr.Deref(e.Conditions.Ready, true) {
				unready = unready || !ptr.Deref(e.Conditions.Terminating, false)
				continue
			}
			ready++
			if e.TargetRef == nil || e.TargetRef.Kind != "Pod" {
				v.unchecked("whether endpoints other than pods respond")
				continue
			}
			candidate := endpoint{e.TargetRef.Name, number}
			if port != nil && len(sample) < maxSampled && !slices.Contains(sample, candidate) {
				sample = append(sample, candidate)
			}
		}
	}
	if ready == 0 {
		if !v.sleepingBackends(s) {
			v.withoutEndpoints(s, port)
		}
		return
	}
	if v.mixedBackends(s) { // the ports of the wrong pods do not matter
		return
	}
	v.secondInstance(s)
	if unready && !v.Survey {
		selected, _ := v.selected(s)
		v.amend(func() { v.pods(slices.DeleteFunc(selected, podutil.Ready), anyFinding) }, func(f *holtapi.Finding) bool {
			if f.Severity == holtapi.SeverityError {
				f.Harm = holtapi.LevelDegraded
				f.OthersServe = true
			}
			return true
		})
	}
	if ready > maxSampled {
		v.unchecked("the ports and NetworkPolicies of a Service's remaining pods (at most %d pods are checked)", maxSampled)
	}
	for _, e := range sample {
		if pod, _ := read[*corev1.Pod](v.at(pods, s.Namespace, e.pod)); pod != nil {
			v.admitted(pod, port.Protocol, e.port, forSite)
			v.listening(s, pod, port, e.port, forSite)
		}
	}
}

// selected returns the Service's pods, and the other running pods of its namespace.
func (v visit) selected(s *corev1.Service) (selected, others []*corev1.Pod) {
	all, _ := list[*corev1.Pod](v, pods)
	for _, pod := range all {
		switch {
		case podrules.HasEnded(pod), pod.DeletionTimestamp != nil:
		case selects(s, pod.Labels):
			selected = append(selected, pod)
		default:
			others = append(others, pod)
		}
	}
	return selected, others
}

func selects(s *corev1.Service, set labels.Set) bool {
	return len(s.Spec.Selector) > 0 && labels.SelectorFromValidatedSet(s.Spec.Selector).Matches(set)
}

func (v visit) withoutEndpoints(s *corev1.Service, port *corev1.ServicePort) {
	if len(s.Spec.Selector) == 0 {
		v.fail(noEndpoint+", and no selector", "add a selector, or create an EndpointSlice with the label "+discoveryv1.LabelServiceName+
			" and the same port names as the Service", "")
		return
	}
	if !v.may(pods, s.Namespace, "") {
		v.fail(noEndpoint, "start pods that match its selector and expose its targetPort", "")
		return
	}
	selected, others := v.selected(s)
	switch {
	case len(selected) == 0:
		v.withoutPods(s, others)
	case port != nil && !anyHasTargetPort(selected, s, *port):
		v.fail(fmt.Sprintf("%s: no pod has a %s port named %s", noEndpoint, port.Protocol, port.TargetPort.StrVal),
			"set targetPort to the name or the number of a container's port", "")
	case slices.ContainsFunc(selected, podutil.Ready):
		if !v.refusal(v.lastEvent(s, failedCreate, "FailedToUpdateEndpointSlices")) {
			v.addFinding(holtapi.Finding{Severity: holtapi.SeverityError, OfPods: true, Harm: holtapi.LevelProgressing, Cause: noEndpoint + ", although a pod is ready",
				Next:    "wait; if this persists, check that the cluster has a leader and that no webhook is failing",
				Command: "holt status", ResolvesItself: true})
		}
	default:
		v.lacksPods(s, holtapi.Finding{Cause: noEndpoint, Next: "get at least one of its pods ready"})
		if !v.Survey {
			v.pods(selected, anyFinding)
		}
	}
}

// anyHasTargetPort reports whether a port of the Service leads to a port number in one of the pods.
func anyHasTargetPort(all []*corev1.Pod, s *corev1.Service, port corev1.ServicePort) bool {
	if _, hasFallback := serviceproxy.FallbackPort(s, port.Name); hasFallback || port.TargetPort.Type != intstr.String {
		return true
	}
	matches := func(p podpeer.Port) bool { return p.Name == port.TargetPort.StrVal && p.Protocol == port.Protocol }
	return slices.ContainsFunc(all, func(pod *corev1.Pod) bool { return slices.ContainsFunc(podpeer.Of(pod).Ports, matches) })
}

// lacksPods reports a Service that is configured correctly, but has no ready endpoint. That is an error unless its app is
// starting normally.
func (v visit) lacksPods(s *corev1.Service, f holtapi.Finding) {
	f.Severity = holtapi.SeverityError
	f.OfPods = true
	if v.isStarting(s) {
		f.Severity = holtapi.SeverityWarning
		f.ResolvesItself = true
		f.Next = "wait for its pods to start; if this persists, " + f.Next
	}
	v.addFinding(f)
}

// withoutPods explains a Service that selects no pods. It examines the workloads whose templates match the selector. If there
// is none, it shows the labels that other pods have, because the selector may have a typo.
func (v visit) withoutPods(s *corev1.Service, others []*corev1.Pod) {
	cause := fmt.Sprintf("%s: no pod has the labels %s", noEndpoint, labels.Set(s.Spec.Selector))
	allPods, _ := list[*corev1.Pod](v, pods)
	if slices.ContainsFunc(allPods, func(pod *corev1.Pod) bool { return selects(s, pod.Labels) }) {
		cause = fmt.Sprintf("%s: no running pod has the labels %s", noEndpoint, labels.Set(s.Spec.Selector))
	}
	allDeployments, _ := list[*appsv1.Deployment](v, deployments)
	allSets, _ := list[*appsv1.StatefulSet](v, statefulSets)
	found := false
	follow := func(resource string, obj fsm.Value, template labels.Set, replicas *int32) {
		if !selects(s, template) {
			return
		}
		at := v.at(resource, s.Namespace, obj.GetName())
		found = true
		if ptr.Deref(replicas, 1) == 0 {
			at.fail("is scaled to 0 replicas, so the Service "+noEndpoint, "scale it up", at.change("scale --replicas=1"))
			return
		}
		if d, isDeployment := obj.(*appsv1.Deployment); isDeployment && composepod.HasFinished(d) {
			at.note("it has finished, so the Service %s", noEndpoint)
			return
		}
		v.lacksPods(s, holtapi.Finding{Cause: cause, Next: "find out why " + label(resource, obj.GetName()) + " is not starting its pods"})
		if !v.Survey && at.first() {
			at.examine(obj)
		}
	}
	for _, d := range allDeployments {
		follow(deployments, d, d.Spec.Template.Labels, d.Spec.Replicas)
	}
	for _, set := range allSets {
		follow(statefulSets, set, set.Spec.Template.Labels, set.Spec.Replicas)
	}
	for o := range v.View.List(daemonSets, s.Namespace) {
		set := o.Value.(*appsv1.DaemonSet)
		if !selects(s, set.Spec.Template.Labels) || !v.mayQuietly("get", o.Key) {
			continue
		}
		if set.Status.DesiredNumberScheduled == 0 {
			found = true
			at := v.at(daemonSets, s.Namespace, set.Name)
			at.fail("no node matches its pod template, so the Service "+noEndpoint, nextMatchNodes, at.kubectl("describe"))
		} else {
			follow(daemonSets, set, set.Spec.Template.Labels, nil)
		}
	}
	if found || v.idleJobBehind(s) {
		return
	}
	near := map[string]bool{}
	for _, pod := range others {
		for key, want := range s.Spec.Selector {
			if value, has := pod.Labels[key]; has && value != want {
				near[key+"="+value] = true
			}
		}
	}
	if len(near) > 0 {
		cause += "; other pods have " + strings.Join(slices.Sorted(maps.Keys(near))[:min(len(near), maxSampled)], ", ")
	}
	if len(near) > maxSampled {
		cause += fmt.Sprintf(" and %d more", len(near)-maxSampled)
	}
	v.fail(cause, "fix the Service's selector, or start pods with these labels in its namespace", "")
}

// idleJobBehind explains a Service without pods if it belongs to a Job that has finished or to a CronJob, and reports whether it does.
func (v visit) idleJobBehind(s *corev1.Service) bool {
	app := v.appBehind(s)
	if app == nil || !v.mayQuietly("get", app.Key) {
		return false
	}
	job, isJob := app.Value.(*batchv1.Job)
	var state string
	switch {
	case app.Resource == cronJobs:
		state = "has no running pod"
	case isJob && jobutil.End(&job.Status) != nil:
		state = "has finished"
	default:
		return false
	}
	v.at(app.Resource, app.Namespace, app.Name).fail(state+", so the Service "+noEndpoint,
		"this is normal for a job; if clients need the Service all the time, make it select the pods of a Deployment", "")
	return true
}
