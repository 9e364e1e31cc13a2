package summary

import (
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// Usage holds the latest measurements. It is keyed by node, so that a node can report only on its own pods.
type Usage map[string]NodeUsage

// NodeUsage is what the console keeps of a node's summary.
type NodeUsage struct {
	Claims  map[nodestats.ClaimRef]nodestats.FS
	machine Use
	disk    Amount
	pods    map[types.UID]Use
}

// Use is in cores and bytes.
type Use struct{ CPU, Memory float64 }

// UsageOf condenses a node's summary.
func UsageOf(s *nodestats.Summary) NodeUsage {
	n := NodeUsage{Claims: s.Claims(), machine: useOf(s.Node.CPU, s.Node.Memory), pods: make(map[types.UID]Use, len(s.Pods))}
	if fs := s.Node.FS; fs != nil {
		n.disk = Amount{Used: number(fs.UsedBytes), Limit: number(fs.CapacityBytes)}
	}
	for _, pod := range s.Pods {
		var sum Use // of the containers, as in kubectl top
		for _, c := range pod.Containers {
			use := useOf(c.CPU, c.Memory)
			sum = Use{sum.CPU + use.CPU, sum.Memory + use.Memory}
		}
		n.pods[pod.PodRef.UID] = sum
	}
	return n
}

// Pod returns zero for a pod that has not been measured.
func (u Usage) Pod(pod *corev1.Pod) Use { return u[pod.Spec.NodeName].pods[pod.UID] }

func useOf(cpu *nodestats.CPU, memory *nodestats.Memory) Use {
	return Use{number(ptr.Deref(cpu, nodestats.CPU{}).UsageNanoCores) / 1e9, number(ptr.Deref(memory, nodestats.Memory{}).WorkingSetBytes)}
}

func number(n *uint64) float64 { return float64(ptr.Deref(n, 0)) }

// rounded drops the noise of sums. It also bounds the numbers, because a quantity may be too large for JSON.
func (a Amount) rounded() Amount {
	for _, n := range []*float64{&a.Used, &a.Requested, &a.Limit} {
		if *n > 0 {
			*n = math.Round(min(*n, math.MaxInt64)*1e6) / 1e6
		} else {
			*n = 0
		}
	}
	return a
}
