package resources

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/internal/podrules"
)

// resizable are the resources that a container can be given more or less of while it runs.
var resizable = []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory}

// Infeasible says why the pod's requests would not fit even on the empty node. It is empty if they would.
func Infeasible(allocatable corev1.ResourceList, pod *corev1.Pod) string {
	requests := podrules.Requests(pod)
	for _, name := range resizable {
		capacity, known := allocatable[name]
		wanted := requests[name]
		if known && wanted.Cmp(capacity) > 0 {
			return fmt.Sprintf("Node didn't have enough capacity: %s, requested: %s, capacity: %s", name, &wanted, &capacity)
		}
	}
	return ""
}

// Demand holds one pod's allocated resources, and the resize that it waits for.
type Demand struct {
	Allocated corev1.ResourceList
	// Pending is the pod with the spec that it waits for; nil if it does not wait.
	Pending *corev1.Pod
	// Since is when the wait began.
	Since time.Time
}

// Lacks describes the resource that the node is short of for the pod's pending resize. It is empty if the resize fits. Resizes
// ahead in the queue get their room first, unless they do not fit. Resources that allocatable does not list are unlimited.
func Lacks(allocatable corev1.ResourceList, pods map[types.UID]Demand, uid types.UID) string {
	free := allocatable.DeepCopy()
	var queue []Demand
	for _, d := range pods {
		subtract(free, d.Allocated)
		if d.Pending != nil {
			queue = append(queue, d)
		}
	}
	slices.SortFunc(queue, queueOrder)
	for _, d := range queue {
		more := d.growth()
		why := shortage(free, more)
		if d.Pending.UID == uid {
			return why
		}
		if why == "" {
			subtract(free, more)
		}
	}
	return ""
}

// growth is how much more the pod wants. Resources that shrink are left out.
func (d Demand) growth() corev1.ResourceList {
	out := podrules.Requests(d.Pending)
	subtract(out, d.Allocated)
	maps.DeleteFunc(out, func(_ corev1.ResourceName, q resource.Quantity) bool { return q.Sign() <= 0 })
	return out
}

// queueOrder is the kubelet's: higher priority, then guaranteed pods, then the longer wait.
func queueOrder(a, b Demand) int {
	class := func(s Demand) int {
		if podrules.QOSClass(s.Pending) == corev1.PodQOSGuaranteed {
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(oci.Priority(b.Pending), oci.Priority(a.Pending)), cmp.Compare(class(a), class(b)),
		a.Since.Compare(b.Since), cmp.Compare(a.Pending.UID, b.Pending.UID))
}

// shortage describes the first resource that is short, or returns "".
func shortage(free, more corev1.ResourceList) string {
	for _, name := range resizable {
		left, counted := free[name]
		if q, grows := more[name]; counted && grows && left.Cmp(q) < 0 {
			return fmt.Sprintf("Node didn't have enough resource: %s, requested: %s more, free: %s", name, &q, &left)
		}
	}
	return ""
}

// NeedsRestart reports whether the container's resize policy requires a restart for one of the resources that change.
func NeedsRestart(c *corev1.Container, now *corev1.ResourceRequirements) bool {
	for _, policy := range c.ResizePolicy {
		name := policy.ResourceName
		changes := differs(now.Requests, c.Resources.Requests, name) || differs(now.Limits, c.Resources.Limits, name)
		if changes && policy.RestartPolicy == corev1.RestartContainer {
			return true
		}
	}
	return false
}

// differs compares in thousandths, because the record of an older agent may hold a static pod's unrounded amounts.
func differs(a, b corev1.ResourceList, name corev1.ResourceName) bool {
	x, inA := a[name]
	y, inB := b[name]
	return inA != inB || x.MilliValue() != y.MilliValue()
}
