package scheduler

import (
	corev1 "k8s.io/api/core/v1"
)

// filter is a requirement that a pod can make of its node, like a Filter plugin of Kubernetes.
type filter struct {
	name string
	// wakes are the events after which the filter may admit a pod that it refused.
	wakes event
	// unresolvable says that evicting pods cannot make the node pass.
	unresolvable bool
	// A local filter reads one node at a time, and only the pod's fields in signature.
	local bool
	// An interPod filter counts the pods on all nodes when it is prepared.
	interPod bool
	// prepare runs once for each pod. It returns the zero check if every node passes.
	prepare func(*clusterCache, *corev1.Pod) check
}

// check is a filter that is prepared for one pod.
type check struct {
	*filter
	// admits is asked for every node, so it must be fast.
	admits func(slot int) bool
	// hopeless, unless nil, reports whether the node would fail even without any pods.
	hopeless func(slot int) bool
	// moved, unless nil, updates the check after a pod was added (1) or removed (-1). At any time all moved pods are on one
	// node, and admits is called only for that node.
	moved func(p *placed, n int32)
	// why returns the reasons for refusing a node, in Kubernetes' words.
	why func(slot int) []string
}

// filters run in this order. The first filter that refuses a node gives the reason.
var filters = []*filter{
	{name: "NodeUnschedulable", local: true, wakes: nodeAdded | nodeTaints, unresolvable: true, prepare: checkCordon},
	{name: "TaintToleration", local: true, wakes: nodeAdded | nodeTaints, unresolvable: true, prepare: checkTaints},
	{name: "NodeAffinity", local: true, wakes: nodeAdded | nodeLabels, unresolvable: true, prepare: checkSelectors},
	{name: "NodePorts", local: true, wakes: nodeAdded | podGone, prepare: checkPorts},
	{name: "NodeResourcesFit", local: true, wakes: nodeAdded | nodeRoom | podGone, prepare: checkFit},
	{name: "VolumeRestrictions", wakes: podGone | storageChanged, prepare: checkSinglePod},
	{name: "NodeVolumeLimits", wakes: nodeAdded | podGone | storageChanged | limitsChanged, prepare: checkVolumeLimits},
	{name: "VolumeBinding", wakes: nodeAdded | nodeLabels | storageChanged, unresolvable: true, prepare: checkVolumes},
	{name: "VolumeCopies", wakes: nodeGone | podGone | storageChanged, unresolvable: true, prepare: checkCopies},
	{name: "PodTopologySpread", interPod: true, wakes: nodeAdded | nodeGone | nodeLabels | nodeTaints | podAdded | podGone | podChanged, prepare: checkSpread},
	{name: "InterPodAffinity", interPod: true, wakes: nodeAdded | nodeLabels | podAdded | podGone | podChanged | namespaceChanged, unresolvable: true, prepare: checkAffinity},
	{name: "InterPodAntiAffinity", interPod: true, wakes: nodeAdded | nodeLabels | podGone | podChanged | namespaceChanged, prepare: checkAntiAffinity},
	{name: "ExistingPodAntiAffinity", interPod: true, wakes: nodeAdded | nodeLabels | podGone | podChanged | namespaceChanged, prepare: checkExistingAntiAffinity},
	// This filter is last, because it deallocates a claim only for a node that the other filters admit.
	{name: "DynamicResources", wakes: nodeAdded | nodeLabels | nodeRoom | devicesChanged, unresolvable: true, prepare: checkDevices},
}

// checks prepares the wanted filters for the pod.
func (cache *clusterCache) checks(pod *corev1.Pod, wanted func(*filter) bool) []check {
	all := make([]check, 0, len(filters))
	for _, f := range filters {
		if !wanted(f) {
			continue
		}
		if c := f.prepare(cache, pod); c.admits != nil {
			c.filter = f
			all = append(all, c)
		}
	}
	return all
}

func anyFilter(*filter) bool { return true }

// refusal returns the first check that refuses the node; nil if none does.
func refusal(checks []check, slot int) *check {
	for i := range checks {
		if !checks[i].admits(slot) {
			return &checks[i]
		}
	}
	return nil
}

// always is the why of a filter that has one reason.
func always(reason string) func(int) []string {
	reasons := []string{reason}
	return func(int) []string { return reasons }
}
