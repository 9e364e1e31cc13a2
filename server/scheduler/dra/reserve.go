package dra

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/controllers"
)

const (
	// bindingTimeout is how long the drivers have to meet the binding conditions of a claim's devices, as in Kubernetes.
	bindingTimeout = 10 * time.Minute
	// writeRetry is when a pod is tried again if the write of its claim has caused no event, because it was refused. It is
	// longer than the scheduler's longest backoff, so another waiting pod gets the devices first.
	writeRetry = 15 * time.Second
)

// Reserve drafts the allocations on the node, and the pod's reservations. It returns the zero time if the pod may be bound.
// Otherwise the pod must wait for a change of its claims, at most until that time.
func (r *Request) Reserve(p *controllers.Plan, node *corev1.Node) (until time.Time) {
	claims := slices.Concat(r.allocated, r.allocate(node))
	for _, c := range claims {
		if r.reserves(c) {
			continue
		}
		status := &r.inv.edit(c).claim.Status
		status.ReservedFor = append(status.ReservedFor, resourcev1.ResourceClaimConsumerReference{Resource: "pods", Name: r.pod.Name, UID: r.pod.UID})
		if waits, _ := BindingState(c, r.inv.now); waits {
			p.Record("pods", r.pod, corev1.EventTypeNormal, "BindingConditionsPending", "waiting for binding conditions for device on node "+node.Name)
		}
	}
	for _, c := range claims {
		if stored := get[*resourcev1.ResourceClaim](r.inv.view, keyOf(c)); stored == nil || !r.reserves(stored) {
			return r.inv.now.Add(writeRetry)
		}
	}
	for _, c := range claims {
		if waits, _ := BindingState(c, r.inv.now); waits {
			return ptr.Deref(c.Status.Allocation.AllocationTimestamp, metav1.NewTime(r.inv.now)).Add(bindingTimeout)
		}
	}
	return time.Time{}
}

// allocate drafts the search's allocations on the node, and returns the claims that have got them.
func (r *Request) allocate(node *corev1.Node) (claims []*resourcev1.ResourceClaim) {
	pending := r.pending
	allocations := r.verdicts[node.Name].allocations
	if extended := r.query.Extended.on(node); len(extended) > 0 {
		pending = append(pending, extended.claim(r.pod))
	}
	for i, c := range pending {
		c = r.inv.edit(c).claim
		c.Status.Allocation = allocations[i].DeepCopy()
		c.Status.Allocation.AllocationTimestamp = new(metav1.NewTime(r.inv.now.Truncate(time.Second)))
		r.inv.setAllocation(keyOf(c), c.Status.Allocation)
		claims = append(claims, c)
	}
	return claims
}

// Release is for a pod that no node admits. It withdraws the pod's reservations, and deallocates the claims that then have no
// consumer. It also deallocates an unreserved claim that keeps the pod off a node. It reports whether it has changed a claim.
func (r *Request) Release() (changed bool) {
	for _, c := range r.allocated {
		if !r.reserves(c) && (len(c.Status.ReservedFor) > 0 || !r.unavailable.Has(c.Name)) {
			continue
		}
		status := &r.inv.edit(c).claim.Status
		status.ReservedFor = slices.DeleteFunc(status.ReservedFor, func(ref resourcev1.ResourceClaimConsumerReference) bool { return ref.UID == r.pod.UID })
		if len(status.ReservedFor) == 0 {
			*status = resourcev1.ResourceClaimStatus{}
		}
		changed = true
	}
	if c := r.extendedClaim; c != nil && c.DeletionTimestamp == nil && metav1.IsControlledBy(c, r.pod) {
		r.inv.edit(c).remove = true
		changed = true
	}
	return changed
}

// BindingState reports whether a device of the allocated claim has unmet binding conditions. failure says why the device will
// never meet them.
func BindingState(c *resourcev1.ResourceClaim, now time.Time) (waits bool, failure string) {
	for _, device := range c.Status.Allocation.Devices.Results {
		if len(device.BindingConditions) == 0 {
			continue
		}
		conditions := conditionsOf(c, &device)
		for _, name := range device.BindingFailureConditions {
			if failed := meta.FindStatusCondition(conditions, name); failed != nil && failed.Status == metav1.ConditionTrue {
				return true, fmt.Sprintf("device binding failed: claim=%s, reason=%s, message=%q", c.Name, failed.Reason, failed.Message)
			}
		}
		waits = waits || slices.ContainsFunc(device.BindingConditions, func(name string) bool { return !meta.IsStatusConditionTrue(conditions, name) })
	}
	if since := c.Status.Allocation.AllocationTimestamp; waits && since != nil && now.Sub(since.Time) >= bindingTimeout {
		return true, "device binding timeout: claim=" + c.Name
	}
	return waits, ""
}

func conditionsOf(c *resourcev1.ResourceClaim, device *resourcev1.DeviceRequestAllocationResult) []metav1.Condition {
	for _, s := range c.Status.Devices {
		if s.Driver == device.Driver && s.Pool == device.Pool && s.Device == device.Device &&
			(s.ShareID == nil || *s.ShareID == string(ptr.Deref(device.ShareID, ""))) {
			return s.Conditions
		}
	}
	return nil
}
