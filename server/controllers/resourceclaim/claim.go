package resourceclaim

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

// reconcile takes the next step for a claim.
func reconcile(v fsm.View, p *controllers.Plan, claim *resourcev1.ResourceClaim) {
	consumers := consumersOf(v, claim)
	changed := !slices.Equal(consumers, claim.Status.ReservedFor)
	deleted := claim.DeletionTimestamp != nil
	allocatedByScheduler := claim.Status.Allocation != nil && slices.Contains(claim.Finalizers, resourcev1.Finalizer)
	switch {
	case len(consumers) == 0 && (changed || deleted) && allocatedByScheduler:
		next := claim.DeepCopy()
		next.Status.ReservedFor = nil
		next.Status.Allocation = nil
		p.UpdateStatus(claims, next)
		p.Next = append(p.Next, fsm.Key{Resource: deallocated, Namespace: claim.Namespace, Name: claim.Name})
	case changed:
		next := claim.DeepCopy()
		next.Status.ReservedFor = consumers
		p.UpdateStatus(claims, next)
	case len(consumers) > 0: // still in use
	case deleted:
		removeFinalizer(p, claim)
	case ownerIsDone(v, claim):
		p.Delete(claims, claim.DeepCopy())
	}
}

// consumersOf returns the reservations that the claim should have. Consumers that are not pods are always kept.
func consumersOf(v fsm.View, claim *resourcev1.ResourceClaim) []resourcev1.ResourceClaimConsumerReference {
	consumers := slices.DeleteFunc(slices.Clone(claim.Status.ReservedFor), func(r resourcev1.ResourceClaimConsumerReference) bool {
		if r.APIGroup != "" || r.Resource != pods {
			return false
		}
		pod := podNamed(v, claim.Namespace, r.Name)
		return pod == nil || pod.UID != r.UID || done(pod)
	})
	if claim.Status.Allocation == nil || claim.DeletionTimestamp != nil {
		return consumers
	}
	for o := range v.ByIndex(pods, kinds.ByResourceClaim, claim.Namespace+"/"+claim.Name) {
		pod := o.Value.(*corev1.Pod)
		isPod := func(r resourcev1.ResourceClaimConsumerReference) bool { return r.UID == pod.UID }
		hasRoom := len(consumers) < resourcev1.ResourceClaimReservedForMaxSize
		if hasRoom && mayReserve(pod, claim) && !slices.ContainsFunc(consumers, isPod) {
			consumers = append(consumers, resourcev1.ResourceClaimConsumerReference{Resource: pods, Name: pod.Name, UID: pod.UID})
		}
	}
	return consumers
}

// mayReserve reports whether the pod is on a node and refers to or owns the claim. The scheduler never sees a pod that
// already has a node, so this controller makes the reservation.
func mayReserve(pod *corev1.Pod, claim *resourcev1.ResourceClaim) bool {
	named := slices.ContainsFunc(pod.Spec.ResourceClaims, func(c corev1.PodResourceClaim) bool {
		return c.ResourceClaimName != nil && *c.ResourceClaimName == claim.Name
	})
	return pod.Spec.NodeName != "" && pod.DeletionTimestamp == nil && !done(pod) && (named || metav1.IsControlledBy(claim, pod))
}

// ownerIsDone reports whether the claim was generated for a pod that no longer needs it. The garbage collector deletes the
// claims of a pod that is gone.
func ownerIsDone(v fsm.View, claim *resourcev1.ResourceClaim) bool {
	owner := metav1.GetControllerOfNoCopy(claim)
	if owner == nil || owner.APIVersion != "v1" || owner.Kind != "Pod" {
		return false
	}
	pod := podNamed(v, claim.Namespace, owner.Name)
	return pod != nil && (pod.UID != owner.UID || done(pod))
}

// removeFinalizer takes the scheduler's finalizer off a claim without an allocation.
func removeFinalizer(p *controllers.Plan, claim *resourcev1.ResourceClaim) {
	if i := slices.Index(claim.Finalizers, resourcev1.Finalizer); i >= 0 && claim.Status.Allocation == nil {
		next := claim.DeepCopy()
		next.Finalizers = slices.Delete(next.Finalizers, i, i+1)
		p.Update(claims, next)
	}
}
