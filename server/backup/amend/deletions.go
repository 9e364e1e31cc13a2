package amend

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// The reasons for the policy Retain.
const (
	retainedNow      = "its policy is Retain now"
	retainedDeletion = "the backup was about to delete it"
	retainedOwner    = "an owner in the backup could delete it"
)

// keepRetain gives the policy Retain to each volume that has it now.
func (a *amendment) keepRetain() {
	for _, pv := range a.backup.volumes {
		if slices.ContainsFunc(a.present.sameVolumes(pv), retains) || a.present.retainsWithoutVolume(pv.Name) {
			a.retain(pv, retainedNow)
		}
	}
}

func retains(pv *corev1.PersistentVolume) bool {
	return pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain
}

// retainsWithoutVolume reports whether data has outlived a PersistentVolume with the policy Retain.
func (p *present) retainsWithoutVolume(name string) bool {
	if p.volumes[name] != nil {
		return false
	}
	if record := p.records[name]; record != nil {
		return !terminating(record) && !volumeutil.Has(record, volumeutil.PendingClaim)
	}
	return slices.ContainsFunc(p.reported(name), func(f volumedata.Found) bool { return f.Retain && !f.InTrash() })
}

func (a *amendment) retain(pv *corev1.PersistentVolume, reason string) {
	if retains(pv) {
		return
	}
	pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	// An agent reads the policy of a disk image from the label on its record.
	if record := a.backup.records[pv.Name]; record != nil && volumeutil.Has(record, volumedata.LabelAnnotation) {
		record.Annotations[volumedata.LabelAnnotation] = volumedata.LabelOf(pv).Encode()
	}
	a.note(holtapi.EffectRetained, a.backup.describe(pv.Name), reason)
}

// cancelClaimDeletions cancels the deletion of each claim whose data may exist, and of its namespace. If the garbage
// collector could delete the claim, its volume gets the policy Retain.
func (a *amendment) cancelClaimDeletions() {
	for key, claim := range a.backup.claims {
		name := volumeutil.VolumeName(claim)
		if a.ephemeral(claim) || a.volumeIsGone(name) {
			continue
		}
		if pv := a.backup.volumes[name]; pv != nil && a.mayBeCollected(key) {
			a.retain(pv, retainedOwner)
		}
		a.cancelNamespaceDeletion(claim.Namespace)
		if !terminating(claim) {
			continue
		}
		cancelDeletion(claim, admission.ClaimProtection)
		claim.OwnerReferences = nil // an owner that is gone would have the garbage collector delete it again
		about := a.backup.describe(name)
		about.Namespace = claim.Namespace
		about.Claim = claim.Name
		about.Class = volumeutil.ClassName(claim)
		a.note(holtapi.EffectDeletionCanceled, about, "the PVC")
	}
}

// ephemeral reports whether the claim belongs to a pod's ephemeral volume, and nobody has taken its data over since.
func (a *amendment) ephemeral(claim *corev1.PersistentVolumeClaim) bool {
	if !belongsToPod(claim) {
		return false
	}
	pv := a.backup.volumes[volumeutil.VolumeName(claim)]
	return pv == nil || !a.takenOver(pv)
}

// takenOver reports whether a volume's data has a claim now that does not belong to a pod.
func (a *amendment) takenOver(pv *corev1.PersistentVolume) bool {
	return slices.ContainsFunc(a.present.sameVolumes(pv), func(now *corev1.PersistentVolume) bool {
		claim := a.present.claimOf(now)
		return claim != nil && !belongsToPod(claim)
	})
}

// belongsToPod reports whether the claim is named POD-VOLUME after the pod that controls it. A StatefulSet that scales down
// also makes a pod the owner of a claim, but that claim is named TEMPLATE-POD.
func belongsToPod(claim *corev1.PersistentVolumeClaim) bool {
	owner := metav1.GetControllerOf(claim)
	if owner == nil || owner.APIVersion != "v1" || owner.Kind != "Pod" {
		return false
	}
	return strings.HasPrefix(claim.Name, owner.Name+"-") && !strings.HasSuffix(claim.Name, "-"+owner.Name)
}

// mayBeCollected reports whether the garbage collector may delete a namespaced object of the backup, or its namespace.
func (a *amendment) mayBeCollected(key fsm.Key) bool {
	return a.ownersAreUnproven(key) || a.ownersAreUnproven(fsm.Key{Resource: namespaces, Name: key.Namespace})
}

// ownersAreUnproven reports whether an object has owners in the backup, and has not lived on with them until now. Those
// owners, or their own owners, may be missing or Terminating in the backup.
func (a *amendment) ownersAreUnproven(key fsm.Key) bool {
	old := a.backup.all[key]
	if old == nil || len(old.GetOwnerReferences()) == 0 {
		return false
	}
	now := a.present.all[key]
	if now == nil || now.GetUID() != old.GetUID() || terminating(now) {
		return true
	}
	for _, owner := range old.GetOwnerReferences() {
		if !slices.ContainsFunc(now.GetOwnerReferences(), func(ref metav1.OwnerReference) bool { return ref.UID == owner.UID }) {
			return true
		}
	}
	return false
}

// cancelDeletion makes a Terminating object live again. It adds the given finalizers, which the deletion may have removed.
func cancelDeletion(obj metav1.Object, finalizers ...string) {
	obj.SetDeletionTimestamp(nil)
	obj.SetDeletionGracePeriodSeconds(nil)
	kept := slices.DeleteFunc(obj.GetFinalizers(), func(finalizer string) bool {
		return finalizer == metav1.FinalizerDeleteDependents || finalizer == metav1.FinalizerOrphanDependents
	})
	for _, finalizer := range finalizers {
		if !slices.Contains(kept, finalizer) {
			kept = append(kept, finalizer)
		}
	}
	obj.SetFinalizers(kept)
}

var deletionConditions = []corev1.NamespaceConditionType{
	corev1.NamespaceDeletionDiscoveryFailure, corev1.NamespaceDeletionGVParsingFailure, corev1.NamespaceDeletionContentFailure,
	corev1.NamespaceContentRemaining, corev1.NamespaceFinalizersRemaining,
}

func (a *amendment) cancelNamespaceDeletion(name string) {
	namespace := a.backup.namespaces[name]
	if namespace == nil || !terminating(namespace) {
		return
	}
	cancelDeletion(namespace)
	if !slices.Contains(namespace.Spec.Finalizers, corev1.FinalizerKubernetes) {
		namespace.Spec.Finalizers = append(namespace.Spec.Finalizers, corev1.FinalizerKubernetes)
	}
	namespace.Status.Phase = corev1.NamespaceActive
	namespace.Status.Conditions = slices.DeleteFunc(namespace.Status.Conditions, func(c corev1.NamespaceCondition) bool {
		return slices.Contains(deletionConditions, c.Type)
	})
	a.note(holtapi.EffectDeletionCanceled, holtapi.RestoreEffect{Namespace: name}, "the namespace")
}

// stopVolumeDeletions handles the deletions that have already reached a PersistentVolume or a record.
func (a *amendment) stopVolumeDeletions() {
	for name, record := range a.backup.records {
		if terminating(record) || a.mustNotProvision(record) {
			a.leaveOut(name)
		}
	}
	for _, pv := range a.backup.volumes {
		a.stopVolumeDeletion(pv)
	}
}

// mustNotProvision reports whether a record still waits for its PersistentVolume, and cannot safely get one. Either the
// controller would delete the record instead, or it would create a volume that lacks the present policy Retain.
func (a *amendment) mustNotProvision(record *copies.VolumeCopies) bool {
	namespace, name, pending := strings.Cut(record.Annotations[volumeutil.PendingClaim], "/")
	if !pending || a.backup.volumes[record.Name] != nil {
		return false
	}
	claim := a.backup.claims[claimKey(namespace, name)]
	if claim == nil || a.backup.doomed(claim) || volumeutil.VolumeName(claim) != record.Name {
		return true
	}
	hasNode := slices.ContainsFunc(record.Spec.Copies, func(c copies.Copy) bool {
		return c.State == copies.Current && a.backup.nodes[c.Node] != nil
	})
	now := a.present.volumes[record.Name]
	return !hasNode || now != nil && retains(now) || a.present.retainsWithoutVolume(record.Name)
}

func (a *amendment) stopVolumeDeletion(pv *corev1.PersistentVolume) {
	claim := a.backup.claimOf(pv)
	if claim != nil && !a.backup.doomed(claim) {
		a.cancelVolumeDeletion(pv)
		return
	}
	released := pv.Spec.ClaimRef != nil && pv.Spec.ClaimRef.UID != ""
	deletes := pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete
	if !deletes || claim == nil && !released && !terminating(pv) {
		return
	}
	switch {
	case claim != nil && a.ephemeral(claim):
		if !a.volumeIsGone(pv.Name) {
			a.note(holtapi.EffectDeleted, a.backup.describe(pv.Name), "")
		}
	case !volumeutil.IsBuiltIn(pv):
		a.retain(pv, retainedDeletion)
	case claim == nil:
		a.leaveOut(pv.Name)
	}
	// A built-in volume with any other doomed claim has no data, or else cancelClaimDeletions would have saved the claim.
}

func (a *amendment) cancelVolumeDeletion(pv *corev1.PersistentVolume) {
	if !terminating(pv) {
		return
	}
	finalizers := []string{admission.VolumeProtection}
	if volumeutil.IsDiskImage(pv) {
		finalizers = append(finalizers, copies.Finalizer)
	}
	cancelDeletion(pv, finalizers...)
	a.note(holtapi.EffectDeletionCanceled, a.backup.describe(pv.Name), "the PersistentVolume")
}

// leaveOut removes the records of a built-in volume from the restore. An agent erases nothing without a record, so any data
// becomes Unclaimed or stays in the trash.
func (a *amendment) leaveOut(name string) {
	about := a.backup.describe(name)
	a.leftOut[name] = a.backup.recorded(name)
	a.backup.removeVolume(name)
	note := ""
	held := a.present.holdings(name)
	if len(held) > 0 {
		about.Nodes = nodesOf(held)
		about.Command = a.adoptCommand(name, held)
	} else if a.present.sameCluster {
		note = "no node reports data for it"
	}
	a.note(holtapi.EffectLeftOut, about, note)
}
