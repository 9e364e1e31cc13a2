package persistentvolume

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/contract/volumes/selectednode"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// preResizeCapacity is a volume's annotation with the size of its file system before a node expands it. The CSI resizer
// writes it.
const preResizeCapacity = "volume.alpha.kubernetes.io/pre-resize-capacity"

// claim plans the next step for a PersistentVolumeClaim. A claim that has been bound never gets another volume.
func (b *binder) claim(c *corev1.PersistentVolumeClaim) {
	switch {
	case volumeutil.Has(c, volumeutil.BindCompleted):
		b.syncBound(c)
	case c.Spec.VolumeName != "":
		b.bindRequested(c)
	default:
		b.findVolume(c)
	}
}

// findVolume binds the claim to the best existing volume, or has one provisioned.
func (b *binder) findVolume(c *corev1.PersistentVolumeClaim) {
	delayed := volumeutil.Delayed(b.view, c)
	if pv := volumeutil.Best(c, volumeutil.All(b.view), delayed); pv != nil {
		b.bind(pv, c)
		return
	}
	if b.takeDefaultClass(c) {
		return
	}
	switch class := volumeutil.ClassName(c); {
	case delayed && c.Annotations[selectednode.Annotation] == "":
		b.provisioner.warnIfUnschedulable(c)
		b.reportWaiting(c)
	case class != "":
		annotated := b.provisioner.provision(c, class)
		if annotated {
			return
		}
	default:
		b.events.recordOnClaim(c, corev1.EventTypeNormal, "FailedBinding", "no persistent volumes available for this claim and no storage class is set")
	}
	b.setClaimPhase(c, corev1.ClaimPending)
}

// takeDefaultClass assigns the default StorageClass to a claim that was created before there was one. It reports whether
// it changed the claim.
func (b *binder) takeDefaultClass(c *corev1.PersistentVolumeClaim) bool {
	if c.Spec.StorageClassName != nil || volumeutil.Has(c, corev1.BetaStorageClassAnnotation) || c.DeletionTimestamp != nil {
		return false
	}
	var class *storagev1.StorageClass
	for o := range b.view.List(volumeutil.Classes, "") {
		candidate, ok := o.Value.(*storagev1.StorageClass)
		if !ok || !isDefaultClass(candidate) {
			continue
		}
		if class == nil || candidate.CreationTimestamp.After(class.CreationTimestamp.Time) { // the newest wins, then the first by name
			class = candidate
		}
	}
	if class == nil {
		return false
	}
	next := c.DeepCopy()
	next.Spec.StorageClassName = &class.Name
	b.plan.Update(volumeutil.Claims, next)
	return true
}

func isDefaultClass(class *storagev1.StorageClass) bool {
	return class.Annotations["storageclass.kubernetes.io/is-default-class"] == "true" ||
		class.Annotations["storageclass.beta.kubernetes.io/is-default-class"] == "true"
}

// reportWaiting records an Event with the pods that a WaitForFirstConsumer claim is waiting for.
func (b *binder) reportWaiting(c *corev1.PersistentVolumeClaim) {
	var pods []string
	for o := range b.view.ByIndex("pods", kinds.ByClaim, c.Namespace+"/"+c.Name) {
		if pod := o.Value.(*corev1.Pod); pod.Spec.NodeName == "" && pod.DeletionTimestamp == nil {
			pods = append(pods, pod.Name)
		}
	}
	reason := "WaitForPodScheduled"
	message := fmt.Sprintf("waiting for pods %s to be scheduled", strings.Join(pods, ","))
	switch len(pods) {
	case 0:
		reason = "WaitForFirstConsumer"
		message = "waiting for first consumer to be created before binding"
	case 1:
		message = fmt.Sprintf("waiting for pod %s to be scheduled", pods[0])
	}
	b.events.recordOnClaim(c, corev1.EventTypeNormal, reason, message)
}

// bindRequested binds a claim to the volume in its spec.volumeName, if that volume is free and fits.
func (b *binder) bindRequested(c *corev1.PersistentVolumeClaim) {
	pv := volumeutil.Volume(b.view, c.Spec.VolumeName)
	switch {
	case pv == nil:
	case pv.Spec.ClaimRef != nil && volumeutil.Reserves(pv, c):
		b.bind(pv, c)
		return
	case pv.Spec.ClaimRef != nil:
		b.events.recordOnClaim(c, corev1.EventTypeWarning, "FailedBinding", fmt.Sprintf("volume %q already bound to a different claim.", pv.Name))
	default:
		err := volumeutil.Unfit(pv, c)
		if err == nil {
			b.bind(pv, c)
			return
		}
		b.events.recordOnClaim(c, corev1.EventTypeWarning, "VolumeMismatch", fmt.Sprintf("Cannot bind to requested volume %q: %s", pv.Name, err))
	}
	b.setClaimPhase(c, corev1.ClaimPending)
}

// syncBound completes the binding of a claim and resizes its volume, or marks the claim as Lost.
func (b *binder) syncBound(c *corev1.PersistentVolumeClaim) {
	if c.Spec.VolumeName == "" {
		b.markLost(c, "ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!")
		return
	}
	pv := volumeutil.Volume(b.view, c.Spec.VolumeName)
	switch {
	case pv == nil:
		b.markLost(c, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!")
	case pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID == c.UID:
		changed := b.bind(pv, c)
		if !changed {
			b.provisioner.resize(pv, c)
		}
	default:
		b.markLost(c, "ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly")
	}
}

func (b *binder) markLost(c *corev1.PersistentVolumeClaim, reason, message string) {
	if b.setClaimPhase(c, corev1.ClaimLost) {
		b.plan.Report(volumeutil.Claims, c, corev1.EventTypeWarning, reason, message)
	}
}

// setClaimPhase sets the phase of a claim that has no volume, and reports whether the status changed.
func (b *binder) setClaimPhase(c *corev1.PersistentVolumeClaim, phase corev1.PersistentVolumeClaimPhase) bool {
	if c.Status.Phase == phase && len(c.Status.AccessModes) == 0 && len(c.Status.Capacity) == 0 {
		return false
	}
	next := c.DeepCopy()
	next.Status.Phase = phase
	next.Status.AccessModes = nil
	next.Status.Capacity = nil
	next.Status.CurrentVolumeAttributesClassName = nil
	b.plan.UpdateStatus(volumeutil.Claims, next)
	return true
}

// bind plans the first write that the binding still needs, and reports whether there was one.
func (b *binder) bind(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	return b.setClaimRef(pv, c) || b.setVolumeName(pv, c) || b.setBoundStatus(pv, c)
}

// setClaimRef points the volume to the claim, and reports whether that is a change.
func (b *binder) setClaimRef(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	if ref := pv.Spec.ClaimRef; ref != nil && ref.UID == c.UID {
		return false
	}
	next := pv.DeepCopy()
	if pv.Spec.ClaimRef == nil {
		volumeutil.Annotate(next, volumeutil.BoundByController, "yes")
	}
	next.Spec.ClaimRef = volumeutil.Reference(c)
	b.plan.Update(volumeutil.Volumes, next)
	return true
}

// setVolumeName points the claim to the volume, and reports whether that is a change.
func (b *binder) setVolumeName(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	if c.Spec.VolumeName == pv.Name && volumeutil.Has(c, volumeutil.BindCompleted) {
		return false
	}
	next := c.DeepCopy()
	if c.Spec.VolumeName == "" {
		volumeutil.Annotate(next, volumeutil.BoundByController, "yes")
	}
	volumeutil.Annotate(next, volumeutil.BindCompleted, "yes")
	next.Spec.VolumeName = pv.Name
	b.plan.Update(volumeutil.Claims, next)
	return true
}

// setBoundStatus copies the volume's properties into the claim's status, and reports whether that is a change. Once the
// claim is bound, only a resize updates its capacity.
func (b *binder) setBoundStatus(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	next := c.DeepCopy()
	next.Status.Phase = corev1.ClaimBound
	next.Status.AccessModes = slices.Clone(pv.Spec.AccessModes)
	if c.Status.Phase != corev1.ClaimBound {
		next.Status.Capacity = pv.Spec.Capacity.DeepCopy()
		// The volume's own capacity stays if the annotation is missing or invalid.
		if size, err := resource.ParseQuantity(pv.Annotations[preResizeCapacity]); err == nil {
			next.Status.Capacity = corev1.ResourceList{corev1.ResourceStorage: size}
		}
		if class := pv.Spec.VolumeAttributesClassName; class != nil && *class != "" {
			next.Status.CurrentVolumeAttributesClassName = class
		}
	}
	if equality.Semantic.DeepEqual(next.Status, c.Status) {
		return false
	}
	b.plan.UpdateStatus(volumeutil.Claims, next)
	return true
}
