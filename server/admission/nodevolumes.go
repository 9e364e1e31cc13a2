package admission

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
)

// restrictedVolume limits what a node may change in a PersistentVolume whose directory it holds. The node may mark the
// directory as created, begin or cancel a move, and remove its finalizer once the volume is being deleted.
func restrictedVolume(node string, a *Attributes) string {
	old, hasOld := a.Old.(*corev1.PersistentVolume)
	next, hasNew := a.Object.(*corev1.PersistentVolume)
	if !hasOld || !hasNew || a.Operation != Update || a.Subresource != "" || localvolume.NodeOf(old) != node {
		return "may only update its own local volumes"
	}

	// Undo the allowed changes in a copy. Any difference that remains is forbidden.
	masked := next.DeepCopy()
	masked.ManagedFields = old.ManagedFields
	masked.ResourceVersion = old.ResourceVersion // the store detects conflicts
	if masked.Annotations != nil && old.Annotations[localvolume.MadeAnnotation] == "" {
		delete(masked.Annotations, localvolume.MadeAnnotation)
	}
	if m := localvolume.MoveOf(next); m.From == node && m != localvolume.MoveOf(old) {
		if last, moved := old.Annotations[localvolume.MoveAnnotation]; moved {
			masked.Annotations[localvolume.MoveAnnotation] = last
		} else {
			delete(masked.Annotations, localvolume.MoveAnnotation)
		}
	}
	otherFinalizers := slices.DeleteFunc(slices.Clone(old.Finalizers), func(f string) bool { return f == localvolume.Finalizer })
	if old.DeletionTimestamp != nil && slices.Equal(otherFinalizers, next.Finalizers) {
		masked.Finalizers = old.Finalizers
	}
	if !equality.Semantic.DeepEqual(masked.ObjectMeta, old.ObjectMeta) || !equality.Semantic.DeepEqual(masked.Spec, old.Spec) {
		return "may only mark a volume's directory as created, or remove its own finalizer from a deleted volume"
	}
	return ""
}

// restrictedRecord lets a node make only the changes to a VolumeCopies object that its agent is responsible for.
func restrictedRecord(node string, a *Attributes) string {
	old, hasOld := a.Old.(*copies.VolumeCopies)
	next, hasNew := a.Object.(*copies.VolumeCopies)
	if !hasOld || !hasNew {
		return "may only update " + a.Kind.Resource
	}
	meta := next.ObjectMeta
	meta.ManagedFields = old.ManagedFields
	if !equality.Semantic.DeepEqual(meta, old.ObjectMeta) {
		return "may not change the metadata of " + a.Kind.Resource
	}
	if err := copies.CheckAgentWrite(old, &next.Spec, node); err != nil {
		return "may not make this change: " + err.Error()
	}
	return ""
}

// restrictedClaim lets a node report the progress of a claim's expansion, and nothing else.
func restrictedClaim(a *Attributes) string {
	old, hasOld := a.Old.(*corev1.PersistentVolumeClaim)
	next, hasNew := a.Object.(*corev1.PersistentVolumeClaim)
	if !hasOld || !hasNew || a.Subresource != "status" {
		return "may only update the status of claims"
	}
	masked := next.DeepCopy()
	masked.TypeMeta = old.TypeMeta
	masked.ManagedFields = old.ManagedFields
	masked.ResourceVersion = old.ResourceVersion
	status := &masked.Status
	status.Capacity = old.Status.Capacity
	status.Conditions = old.Status.Conditions
	status.AllocatedResources = old.Status.AllocatedResources
	status.AllocatedResourceStatuses = old.Status.AllocatedResourceStatuses
	if !equality.Semantic.DeepEqual(masked, old) {
		return "may only change capacity, conditions, allocatedResources and allocatedResourceStatuses in the status of claims"
	}
	return ""
}
