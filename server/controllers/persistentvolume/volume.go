package persistentvolume

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// volume plans the next step for a PersistentVolume, depending on the state of its claim.
func (b *binder) volume(pv *corev1.PersistentVolume) {
	if b.forgetRecord(pv) {
		return
	}
	b.forgetNode(pv)
	ref := pv.Spec.ClaimRef
	if ref == nil || ref.UID == "" {
		b.setVolumePhase(pv, corev1.VolumeAvailable, "")
		return
	}
	c := volumeutil.Claim(b.view, ref.Namespace, ref.Name)
	switch {
	case c == nil || c.UID != ref.UID:
		b.release(pv)
	case c.Spec.VolumeName == pv.Name:
		changed := b.setVolumePhase(pv, corev1.VolumeBound, "")
		if !changed {
			b.followClaim(pv, c)
		}
	case c.Spec.VolumeName == "":
		b.reportMismatch(pv, c)
	case volumeutil.Has(pv, localvolume.ProvisionedBy) && pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete:
		b.release(pv) // provisioned for a claim that is bound to another volume
	default:
		b.unbind(pv)
	}
}

// followClaim keeps a built-in volume in step with its claim's namespace and its mark of an unfinished import. From there they reach
// the data's label, which outlives both objects.
func (b *binder) followClaim(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) {
	inStep := isIncomplete(pv) == isIncomplete(c) && pv.Annotations[volumedata.NamespaceAnnotation] == namespaceUID(b.view, c)
	if inStep || !volumeutil.IsBuiltIn(pv) {
		return
	}
	next := pv.DeepCopy()
	copyFromClaim(b.view, next, c)
	b.plan.Update(volumeutil.Volumes, next)
}

func namespaceUID(v fsm.View, c *corev1.PersistentVolumeClaim) string {
	if namespace := volumeutil.Namespace(v, c.Namespace); namespace != nil {
		return string(namespace.UID)
	}
	return ""
}

func isIncomplete(obj metav1.Object) bool {
	return obj.GetAnnotations()[transfer.IncompleteAnnotation] != ""
}

func copyFromClaim(v fsm.View, pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) {
	volumeutil.Annotate(pv, volumedata.NamespaceAnnotation, namespaceUID(v, c))
	if isIncomplete(c) {
		volumeutil.Annotate(pv, transfer.IncompleteAnnotation, "true")
	} else {
		delete(pv.Annotations, transfer.IncompleteAnnotation)
	}
}

// reportMismatch records Events if a claim cannot use the volume that is reserved for it because their volume modes
// differ. Otherwise the claim's own plan completes the binding.
func (b *binder) reportMismatch(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) {
	if volumeutil.SameMode(pv, c) {
		return
	}
	b.events.record(volumeutil.Volumes, pv, corev1.EventTypeWarning, "VolumeMismatch",
		fmt.Sprintf("Cannot bind PersistentVolume to requested PersistentVolumeClaim %q due to incompatible volumeMode.", c.Name))
	b.events.recordOnClaim(c, corev1.EventTypeWarning, "VolumeMismatch",
		fmt.Sprintf("Cannot bind PersistentVolume %q to requested PersistentVolumeClaim due to incompatible volumeMode.", pv.Name))
}

// unbind frees a volume whose claim is bound to another volume. A reservation that a user made stays in place.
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

// release applies the reclaim policy to a volume whose claim is gone.
func (b *binder) release(pv *corev1.PersistentVolume) {
	if pv.Status.Phase != corev1.VolumeReleased && pv.Status.Phase != corev1.VolumeFailed {
		b.setVolumePhase(pv, corev1.VolumeReleased, "")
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

// remove deletes a volume that Holt provisioned, and its node then removes the data. Other volumes are left to their
// provisioner or CSI driver.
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

// fail marks a volume that cannot be reclaimed as Failed, and records an Event the first time.
func (b *binder) fail(pv *corev1.PersistentVolume, reason, message string) {
	if b.setVolumePhase(pv, corev1.VolumeFailed, message) {
		b.plan.Report(volumeutil.Volumes, pv, corev1.EventTypeWarning, reason, message)
	}
}

// setVolumePhase sets a volume's phase, and reports whether that changes it.
func (b *binder) setVolumePhase(pv *corev1.PersistentVolume, phase corev1.PersistentVolumePhase, message string) bool {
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

// forgetNode removes the finalizer of a deleted local volume whose Node is gone, because no agent is left to do so.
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
