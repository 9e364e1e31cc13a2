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

// nodeState is a node and the DaemonSet's pods that are on it or pinned to it, oldest first.
type nodeState struct {
	name   string
	exists bool
	// shouldRun is true if the node should have a pod. mayKeepRunning is true if a pod that is already there may stay.
	shouldRun, mayKeepRunning bool
	pods                      []*corev1.Pod
}

// activePods returns the pods that have not finished and are not being deleted.
func (node *nodeState) activePods() []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(node.pods), func(p *corev1.Pod) bool { return !podutil.Active(p) })
}

// fits reports whether the node should have a pod, and whether a pod that is already there may stay.
func (s *planner) fits(node *corev1.Node) (shouldRun, mayKeepRunning bool) {
	if name := s.spec.NodeName; (name != "" && name != node.Name) || !nodeselector.MatchesPod(node, &s.spec) {
		return false, false
	}
	shouldRun = true
	mayKeepRunning = true
	for i := range node.Spec.Taints {
		taint := &node.Spec.Taints[i]
		if taint.Effect == corev1.TaintEffectPreferNoSchedule ||
			slices.ContainsFunc(s.spec.Tolerations, func(t corev1.Toleration) bool { return nodeselector.Tolerates(&t, taint) }) {
			continue
		}
		shouldRun = false
		mayKeepRunning = mayKeepRunning && taint.Effect != corev1.TaintEffectNoExecute
	}
	return shouldRun, mayKeepRunning
}

// withTolerations returns a copy of spec that tolerates the taints of unhealthy nodes, because daemons are often what
// sets up or repairs a node.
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

// targetNode returns the name of the node that a pod is on or is pinned to.
func targetNode(pod *corev1.Pod) string {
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

// createPod plans a new pod for a node.
func (s *planner) createPod(node *nodeState) {
	if s.generatedNames >= burst {
		return // creating these pods triggers another plan, which creates the rest
	}
	pod := controllers.PodFromTemplate(&s.ds.Spec.Template, s.ref, s.ds.Namespace, s.freeName())
	pod.Spec = *s.spec.DeepCopy()
	pin(&pod.Spec, node.name)
	if pod.Labels == nil {
		pod.Labels = map[string]string{}
	}
	pod.Labels[hashLabel] = s.hash
	// The label is left out if the annotation is missing or is not a number.
	if n, err := strconv.ParseInt(s.ds.Annotations[appsv1.DeprecatedTemplateGeneration], 10, 64); err == nil {
		pod.Labels["pod-template-generation"] = strconv.FormatInt(n, 10)
	}
	s.plan.Create("pods", pod)
	s.plan.Report(resource, s.ds, corev1.EventTypeNormal, "SuccessfulCreate", "Created pod: "+pod.Name)
}

// freeName returns an unused pod name. Each call returns a different one.
func (s *planner) freeName() string {
	for {
		name := controllers.GeneratedName(s.ref, s.view.Revision(), s.generatedNames)
		s.generatedNames++
		if _, taken := s.view.Get(fsm.Key{Resource: "pods", Namespace: s.ds.Namespace, Name: name}); !taken {
			return name
		}
	}
}

// pin restricts a pod to one node. It replaces the template's required node affinity, which that node already satisfies.
func pin(spec *corev1.PodSpec, node string) {
	if spec.Affinity == nil {
		spec.Affinity = &corev1.Affinity{}
	}
	if spec.Affinity.NodeAffinity == nil {
		spec.Affinity.NodeAffinity = &corev1.NodeAffinity{}
	}
	byName := corev1.NodeSelectorRequirement{Key: nameField, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}
	spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution = &corev1.NodeSelector{
		NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchFields: []corev1.NodeSelectorRequirement{byName}}},
	}
}
