package eviction

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/podrules"
)

// Rank orders pods for eviction as Kubernetes documents it. Pods above their request come first, then lower priorities,
// then the larger excess. Process IDs have no request, so priority and then usage decide. Critical pods are left out.
func Rank(short corev1.ResourceName, pods []*corev1.Pod, usage map[types.UID]nodestats.Pod) []*corev1.Pod {
	type candidate struct {
		pod   *corev1.Pod
		above int64 // the pod's usage minus its request
	}
	var all []candidate
	for _, pod := range pods {
		if !oci.Critical(pod) {
			request := podrules.Requests(pod)[short]
			all = append(all, candidate{pod, usageOf(short, usage[pod.UID]) - request.Value()})
		}
	}
	slices.SortStableFunc(all, func(a, b candidate) int {
		exceeds := 0
		if short != pids && (a.above > 0) != (b.above > 0) {
			exceeds = -1
			if b.above > 0 {
				exceeds = 1
			}
		}
		return cmp.Or(exceeds, cmp.Compare(oci.Priority(a.pod), oci.Priority(b.pod)), cmp.Compare(b.above, a.above))
	})
	out := make([]*corev1.Pod, len(all))
	for i := range all {
		out[i] = all[i].pod
	}
	return out
}

// usageOf returns a pod's usage of a resource, or 0 if it was not measured.
func usageOf(what corev1.ResourceName, p nodestats.Pod) int64 {
	switch {
	case what == corev1.ResourceMemory && p.Memory != nil:
		return number(p.Memory.WorkingSetBytes)
	case what == corev1.ResourceEphemeralStorage && p.Disk != nil:
		return number(p.Disk.UsedBytes)
	case what == inodes && p.Disk != nil:
		return number(p.Disk.InodesUsed)
	case what == pids && p.Processes != nil:
		return number(p.Processes.Count)
	}
	return 0
}

func number(n *uint64) int64 {
	if n == nil {
		return 0
	}
	return int64(*n)
}
