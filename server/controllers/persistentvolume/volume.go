package persistentvolume

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// volume plans for a volume, by what has become of its claim.
func (b *binder) volume(pv *corev1.PersistentVolume) {
	if b.forgetRecord(pv) {
		return
	}
	b.forgetNode(pv)
	ref := pv.Spec.ClaimRef
	if ref == nil || ref.UID == "" {
		b.volumePhase(pv, corev1.VolumeAvailable, "")
		return
	}
	c := volumeutil.Claim(b.view, ref.Namespace, ref.Name)
	switch {
	case c == nil || c.UID != ref.UID:
		b.release(pv)
	case c.Spec.VolumeName == pv.Name:
		b.volumePhase(pv, corev1.VolumeBound, "")
	case c.Spec.VolumeName == "":
		b.tellMismatch(pv, c)
	case volumeutil.Has(pv, localvolume.ProvisionedBy) && pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete:
		b.release(pv) // made for the claim, which has found another
	default:
		b.unbind(pv)
	}
}

// tellMismatch says why a claim does not take the volume that is reserved for it. Else the claim's own plan goes on.
func (b *binder) tellMismatch(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) {
	if volumeutil.SameMode(pv, c) {
		return
	}
	b.events.tell(volumeutil.Volumes, pv, corev1.EventTypeWarning, "VolumeMismatch",
		fmt.Sprintf("Cannot bind PersistentVolume to requested PersistentVolumeClaim %q due to incompatible volumeMode.", c.Name))
	b.events.tellClaim(c, corev1.EventTypeWarning, "VolumeMismatch",
		fmt.Sprintf("Cannot bind PersistentVolume %q to requested PersistentVolumeClaim due to incompatible volumeMode.", pv.Name))
}

// unbind gives a volume back whose claim is bound elsewhere. What a user has reserved stays reserved.
func (b *binder) unbind(pv *corev1.PersistentVolume) {
	next := pv.DeepCopy()
	if volumeutil.Has(pv, volumeutil.BoundByController) {
		next.Spec.ClaimRef = nil
		delete(next.Annotations, volumeutil.BoundByController)
	} else {
		next.Spec.ClaimRef.UID = ""
	}
	b.plan.Update(volumeutil.Volumes, next)
}

// release does with a volume whose claim is gone what its policy says.
func (b *binder) release(pv *corev1.PersistentVolume) {
	if pv.Status.Phase != corev1.VolumeReleased && pv.Status.Phase != corev1.VolumeFailed {
		b.volumePhase(pv, corev1.VolumeReleased, "")
		return
	}
	switch pv.Spec.PersistentVolumeReclaimPolicy {
	case corev1.PersistentVolumeReclaimRetain:
	case corev1.PersistentVolumeReclaimRecycle:
		b.fail(pv, "VolumeFailedRecycle", "Holt does not recycle volumes. Remove the volume's files and its spec.claimRef "+
			"to use it again, and set its reclaim policy to Retain")
	case corev1.PersistentVolumeReclaimDelete:
		b.remove(pv)
	default:
		b.fail(pv, "VolumeUnknownReclaimPolicy", "Volume has unrecognized PersistentVolumeReclaimPolicy")
	}
}

// remove deletes a volume that was made here; its node does the rest. Other volumes are left to their provisioner or CSI driver.
func (b *binder) remove(pv *corev1.PersistentVolume) {
	switch by := pv.Annotations[localvolume.ProvisionedBy]; {
	case volumeutil.IsDiskImage(pv):
		b.removeImage(pv)
	case by == localvolume.Provisioner:
		if pv.DeletionTimestamp == nil {
			b.plan.Delete(volumeutil.Volumes, pv)
		}
	case by == "" && pv.Spec.CSI == nil, strings.HasPrefix(by, "kubernetes.io/"):
		b.fail(pv, "VolumeFailedDelete", fmt.Sprintf("error getting deleter volume plugin for volume %q: no deletable volume plugin matched", pv.Name))
	}
}

// fail shows that a volume cannot be reclaimed, once.
func (b *binder) fail(pv *corev1.PersistentVolume, reason, message string) {
	if b.volumePhase(pv, corev1.VolumeFailed, message) {
		b.plan.Report(volumeutil.Volumes, pv, corev1.EventTypeWarning, reason, message)
	}
}

// volumePhase sets a volume's phase, and reports whether that changes it.
func (b *binder) volumePhase(pv *corev1.PersistentVolume, phase corev1.PersistentVolumePhase, message string) bool {
	if pv.Status.Phase == phase {
		return false
	}
	next := pv.DeepCopy()
	at := metav1.NewTime(b.now)
	next.Status.Phase = phase
	next.Status.Message = message
	next.Status.LastPhaseTransitionTime = &at
	b.plan.UpdateStatus(volumeutil.Volumes, next)
	return true
}

// forgetNode lets a volume go whose node is gone for good, and its folder with it.
func (b *binder) forgetNode(pv *corev1.PersistentVolume) {
	node := localvolume.NodeOf(pv)
	if node == "" || pv.DeletionTimestamp == nil || !slices.Equal(pv.Finalizers, []string{localvolume.Finalizer}) {
		return
	}
	if _, exists := b.view.Get(fsm.Key{Resource: "nodes", Name: node}); exists {
		return
	}
	next := pv.DeepCopy()
	next.Finalizers = nil
	b.plan.Update(volumeutil.Volumes, next)
}
