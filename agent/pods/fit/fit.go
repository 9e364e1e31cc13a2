package fit

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
)

// Rejection says why a node does not run a pod.
type Rejection struct{ Reason, Message string }

func predicateFailed(name, why string) *Rejection {
	return &Rejection{name, fmt.Sprintf("Predicate %s failed: %s", name, why)}
}

// OS rejects a pod that is meant for another operating system.
func OS(pod *corev1.Pod) *Rejection {
	if name, ok := pod.Labels[corev1.LabelOSStable]; ok && name != string(corev1.Linux) {
		return &Rejection{"PodOSSelectorNodeLabelDoesNotMatch", "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label"}
	}
	if pod.Spec.OS != nil && pod.Spec.OS.Name != corev1.Linux {
		return &Rejection{"PodOSNotSupported", "Failed to admit pod as the OS field doesn't match node OS"}
	}
	return nil
}

// Affinity rejects a pod whose node selector or required node affinity does not match the node.
func Affinity(pod *corev1.Pod, node *corev1.Node) *Rejection {
	if nodeselector.MatchesPod(node, &pod.Spec) {
		return nil
	}
	return predicateFailed("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")
}

// Taints rejects a pod that does not tolerate a NoExecute taint of the node. It ignores not-ready and unreachable: an agent
// that gets new pods is back, and the leader is about to remove these taints.
func Taints(pod *corev1.Pod, node *corev1.Node) *Rejection {
	for _, taint := range node.Spec.Taints {
		if taint.Effect != corev1.TaintEffectNoExecute || taint.Key == corev1.TaintNodeNotReady || taint.Key == corev1.TaintNodeUnreachable {
			continue
		}
		if !slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return nodeselector.Tolerates(&t, &taint) }) {
			return predicateFailed("TaintToleration", "node(s) had taints that the pod didn't tolerate")
		}
	}
	return nil
}

// Resources rejects a pod whose requests exceed what the other pods leave, or that is one pod too many. others has the
// requests of each other pod. A resource that allocatable does not list is unlimited, except for huge pages.
func Resources(requests corev1.ResourceList, others []corev1.ResourceList, allocatable corev1.ResourceList) *Rejection {
	if maxPods, ok := allocatable[corev1.ResourcePods]; ok && int64(len(others)) >= maxPods.Value() {
		return outOf(corev1.ResourcePods, 1, int64(len(others)), maxPods.Value())
	}
	first := []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage}
	rest := slices.DeleteFunc(slices.Sorted(maps.Keys(requests)), func(name corev1.ResourceName) bool { return slices.Contains(first, name) })
	for _, name := range slices.Concat(first, rest) {
		requested := amount(requests, name)
		_, listed := allocatable[name]
		unlimited := !listed && !strings.HasPrefix(string(name), corev1.ResourceHugePagesPrefix)
		if requested == 0 || unlimited {
			continue
		}
		var used int64
		for _, other := range others {
			used += min(amount(other, name), math.MaxInt64-used)
		}
		if capacity := amount(allocatable, name); requested > capacity-used {
			return outOf(name, requested, used, capacity)
		}
	}
	return nil
}

// amount is in millicores for CPU, and in whole units otherwise. An amount that would overflow counts as the largest.
func amount(list corev1.ResourceList, name corev1.ResourceName) int64 {
	q := list[name]
	scale := resource.Scale(0)
	if name == corev1.ResourceCPU {
		scale = resource.Milli
	}
	if q.AsApproximateFloat64()*math.Pow10(-int(scale)) >= math.MaxInt64/2 {
		return math.MaxInt64
	}
	return q.ScaledValue(scale)
}

func outOf(name corev1.ResourceName, requested, used, capacity int64) *Rejection {
	return &Rejection{"OutOf" + string(name),
		fmt.Sprintf("Node didn't have enough resource: %s, requested: %d, used: %d, capacity: %d", name, requested, used, capacity)}
}

// Ports rejects a pod that wants a host port of another pod.
func Ports(pod *corev1.Pod, others []*corev1.Pod) *Rejection {
	wanted := hostPorts(pod)
	for _, other := range others {
		for _, taken := range hostPorts(other) {
			if slices.ContainsFunc(wanted, taken.conflicts) {
				return predicateFailed("NodePorts", "node(s) didn't have free ports for the requested pod ports")
			}
		}
	}
	return nil
}

const anyAddress = "0.0.0.0"

type hostPort struct {
	ip       string
	protocol corev1.Protocol
	port     int32
}

func (a hostPort) conflicts(b hostPort) bool {
	return a.port == b.port && a.protocol == b.protocol && (a.ip == b.ip || a.ip == anyAddress || b.ip == anyAddress)
}

// hostPorts lists the host ports of containers and sidecars. The scheduler does not count other init containers either.
func hostPorts(pod *corev1.Pod) []hostPort {
	var out []hostPort
	for c := range podrules.ContainersAndSidecars(&pod.Spec) {
		for _, p := range c.Ports {
			if p.HostPort > 0 {
				out = append(out, hostPort{cmp.Or(p.HostIP, anyAddress), cmp.Or(p.Protocol, corev1.ProtocolTCP), p.HostPort})
			}
		}
	}
	return out
}
