package persistentvolume

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/holt-project/holt/internal/contract/selectednode"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// preResizeCapacity of a volume is the size of its file system, which a node has not expanded yet. The resizer writes it.
const preResizeCapacity = "volume.alpha.kubernetes.io/pre-resize-capacity"

// claim plans for a claim: one that was bound once is kept, or lost; others seek a volume.
func (b *binder) claim(c *corev1.PersistentVolumeClaim) {
	switch {
	case volumeutil.Has(c, volumeutil.BindCompleted):
		b.bound(c)
	case c.Spec.VolumeName != "":
		b.requested(c)
	default:
		b.seek(c)
	}
}

// seek finds the best volume for a claim, or has one made.
func (b *binder) seek(c *corev1.PersistentVolumeClaim) {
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
		b.provisioner.foresee(c)
		b.tellWaiting(c)
	case class != "":
		if annotated := b.provisioner.provision(c, class); annotated {
			return
		}
	default:
		b.events.tellClaim(c, corev1.EventTypeNormal, "FailedBinding", "no persistent volumes available for this claim and no storage class is set")
	}
	b.phase(c, corev1.ClaimPending)
}

// takeDefaultClass gives a claim from before there was a default class the one that there is now.
func (b *binder) takeDefaultClass(c *corev1.PersistentVolumeClaim) bool {
	if c.Spec.StorageClassName != nil || volumeutil.Has(c, corev1.BetaStorageClassAnnotation) || c.DeletionTimestamp != nil {
		return false
	}
	var class *storagev1.StorageClass
	for o := range b.view.List(volumeutil.Classes, "") {
		one, ok := o.Value.(*storagev1.StorageClass)
		if !ok || one.Annotations["storageclass.kubernetes.io/is-default-class"] != "true" &&
			one.Annotations["storageclass.beta.kubernetes.io/is-default-class"] != "true" {
			continue
		}
		if class == nil || one.CreationTimestamp.After(class.CreationTimestamp.Time) { // of equals the first by name
			class = one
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

// tellWaiting says for which pods a delayed claim waits.
func (b *binder) tellWaiting(c *corev1.PersistentVolumeClaim) {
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
	b.events.tellClaim(c, corev1.EventTypeNormal, reason, message)
}

// requested serves a claim that names its volume.
func (b *binder) requested(c *corev1.PersistentVolumeClaim) {
	pv := volumeutil.Volume(b.view, c.Spec.VolumeName)
	switch {
	case pv == nil:
	case pv.Spec.ClaimRef != nil && volumeutil.Reserves(pv, c):
		b.bind(pv, c)
		return
	case pv.Spec.ClaimRef != nil:
		b.events.tellClaim(c, corev1.EventTypeWarning, "FailedBinding", fmt.Sprintf("volume %q already bound to a different claim.", pv.Name))
	default:
		err := volumeutil.Unfit(pv, c)
		if err == nil {
			b.bind(pv, c)
			return
		}
		b.events.tellClaim(c, corev1.EventTypeWarning, "VolumeMismatch", fmt.Sprintf("Cannot bind to requested volume %q: %s", pv.Name, err))
	}
	b.phase(c, corev1.ClaimPending)
}

// bound keeps a claim that has its volume, or declares it lost.
func (b *binder) bound(c *corev1.PersistentVolumeClaim) {
	if c.Spec.VolumeName == "" {
		b.lose(c, "ClaimLost", "Bound claim has lost reference to PersistentVolume. Data on the volume is lost!")
		return
	}
	pv := volumeutil.Volume(b.view, c.Spec.VolumeName)
	switch {
	case pv == nil:
		b.lose(c, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!")
	case pv.Spec.ClaimRef == nil || pv.Spec.ClaimRef.UID == c.UID:
		if !b.bind(pv, c) {
			b.provisioner.resize(pv, c)
		}
	default:
		b.lose(c, "ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly")
	}
}

func (b *binder) lose(c *corev1.PersistentVolumeClaim, reason, message string) {
	if b.phase(c, corev1.ClaimLost) {
		b.plan.Report(volumeutil.Claims, c, corev1.EventTypeWarning, reason, message)
	}
}

// phase sets the phase of a claim without a volume, and reports whether that changes it.
func (b *binder) phase(c *corev1.PersistentVolumeClaim, phase corev1.PersistentVolumeClaimPhase) bool {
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

// bind does the next thing to bind the two, and reports whether there was any.
func (b *binder) bind(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	return b.reserve(pv, c) || b.name(pv, c) || b.settle(pv, c)
}

// reserve makes the volume the claim's.
func (b *binder) reserve(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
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

// name makes the claim name its volume.
func (b *binder) name(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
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

// settle shows in the claim's status what it has. The capacity of a bound claim is for who resizes it to tell.
func (b *binder) settle(pv *corev1.PersistentVolume, c *corev1.PersistentVolumeClaim) bool {
	next := c.DeepCopy()
	next.Status.Phase, next.Status.AccessModes = corev1.ClaimBound, slices.Clone(pv.Spec.AccessModes)
	if c.Status.Phase != corev1.ClaimBound {
		next.Status.Capacity = pv.Spec.Capacity.DeepCopy()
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
