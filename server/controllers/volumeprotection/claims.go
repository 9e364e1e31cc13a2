package volumeprotection

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/deletedclaim"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// NewClaims returns the controller of claims.
func NewClaims() controllers.Controller {
	return controllers.Controller{
		Name:    "pvc-protection-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{claims: controllers.Self, "pods": claimsOf},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
			claim := volumeutil.Claim(v, key.Namespace, key.Name)
			if claim != nil && claim.DeletionTimestamp == nil && claim.Status.Phase == corev1.ClaimBound {
				return reportUse(v, claim, now)
			}
			p := release(v, key, admission.ClaimProtection, func(fsm.Value) bool { return protected(v, claim) })
			if len(p.Changes) > 0 {
				noteDeletion(&p, v, claim, now)
			}
			return p
		},
	}
}

// noteDeletion leaves the note from which the alert about a deleted claim with backups is made. It comes after the removal of the
// finalizer, so that a failure cannot hold the deletion up.
func noteDeletion(p *controllers.Plan, v fsm.View, claim *corev1.PersistentVolumeClaim, now time.Time) {
	if !features.Known(v, features.RecoveryPoints) {
		return
	}
	if note := deletedclaim.NewNote(v, claim, now); note != nil {
		p.Create(deletedclaim.Resource, note)
	}
}

func claimsOf(_ fsm.View, o *fsm.Object) (keys []fsm.Key) {
	for _, name := range podrules.VolumeClaims(o.Value.(*corev1.Pod)) {
		keys = append(keys, fsm.Key{Resource: claims, Namespace: o.Namespace, Name: name})
	}
	return keys
}

// usedBy reports whether the claim has a pod that matches.
func usedBy(v fsm.View, claim *corev1.PersistentVolumeClaim, match func(*corev1.Pod) bool) bool {
	for o := range v.ByIndex("pods", kinds.ByClaim, claim.Namespace+"/"+claim.Name) {
		if pod := o.Value.(*corev1.Pod); volumeutil.Uses(pod, claim) && match(pod) {
			return true
		}
	}
	return false
}

// protected reports whether a pod that has a node uses the claim. No node starts a pod with a terminating claim. A pod
// that waits for the deletion of its own claim, in the foreground, does not protect that claim.
func protected(v fsm.View, claim *corev1.PersistentVolumeClaim) bool {
	return usedBy(v, claim, func(pod *corev1.Pod) bool {
		waitsForClaim := podutil.Forced(pod) && metav1.IsControlledBy(claim, pod)
		return pod.Spec.NodeName != "" && !waitsForClaim
	})
}

// reportUse keeps the claim's condition Unused, whose time says since when no pod has used the claim.
func reportUse(v fsm.View, claim *corev1.PersistentVolumeClaim, now time.Time) (p controllers.Plan) {
	want := corev1.PersistentVolumeClaimCondition{Type: corev1.PersistentVolumeClaimUnused, Status: corev1.ConditionTrue,
		Reason: "NoPodsUsingPVC", Message: "No pods are currently referencing this PVC", LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))}
	if usedBy(v, claim, func(pod *corev1.Pod) bool { return !podutil.Stopped(pod) }) {
		want.Status = corev1.ConditionFalse
		want.Reason = "PodUsingPVC"
		want.Message = "A pod is currently referencing this PVC"
	}
	i := slices.IndexFunc(claim.Status.Conditions, func(c corev1.PersistentVolumeClaimCondition) bool { return c.Type == want.Type })
	if i >= 0 && claim.Status.Conditions[i].Status == want.Status {
		return p
	}
	next := claim.DeepCopy()
	if i >= 0 {
		next.Status.Conditions[i] = want
	} else {
		next.Status.Conditions = append(next.Status.Conditions, want)
	}
	p.UpdateStatus(claims, next)
	return p
}
