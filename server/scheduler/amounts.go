package scheduler

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/podrules"
)

// The basic resources, which nearly every pod requests, are indexes into an array. All others are kept in a map.
const (
	cpu = iota
	memory
	storage
	basics
)

var basicNames = [basics]corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage}

// When nodes are scored, a pod without requests counts as these amounts. Otherwise all such pods would go to one node.
const (
	defaultCPU    = 100               // thousandths of a core
	defaultMemory = 200 * 1024 * 1024 // bytes
)

// amounts are quantities of resources: CPU in thousandths of a core, everything else in its own unit.
type amounts struct {
	basic [basics]int64
	more  map[corev1.ResourceName]int64 // nil if there are none
}

func amount(name corev1.ResourceName, q resource.Quantity) int64 {
	if name == corev1.ResourceCPU {
		return q.MilliValue()
	}
	return q.Value()
}

// amountsOf converts a resource list. It skips the number of pods, which is not a resource that pods request.
func amountsOf(list corev1.ResourceList) amounts {
	var a amounts
	for name, q := range list {
		switch name {
		case corev1.ResourceCPU:
			a.basic[cpu] = q.MilliValue()
		case corev1.ResourceMemory:
			a.basic[memory] = q.Value()
		case corev1.ResourceEphemeralStorage:
			a.basic[storage] = q.Value()
		case corev1.ResourcePods:
		default:
			if a.more == nil {
				a.more = map[corev1.ResourceName]int64{}
			}
			a.more[name] = amount(name, q)
		}
	}
	return a
}

// requests returns the resources that the pod takes on a node.
func requests(pod *corev1.Pod) amounts { return amountsOf(podrules.HeldRequests(pod)) }

// weighed returns the CPU and memory that the pod counts as when nodes are scored.
func (a amounts) weighed() [2]int64 {
	w := [2]int64{a.basic[cpu], a.basic[memory]}
	if w[cpu] == 0 {
		w[cpu] = defaultCPU
	}
	if w[memory] == 0 {
		w[memory] = defaultMemory
	}
	return w
}
