package admission

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
)

// restrictedVolume lets a node say of a volume that is its folder that it was made, or that it has done with it.
// The node may also begin and cancel a move of that folder.
func restrictedVolume(node string, a *Attributes) string {
	old, had := a.Old.(*corev1.PersistentVolume)
	next, has := a.Object.(*corev1.PersistentVolume)
	if !had || !has || a.Operation != Update || a.Subresource != "" || localvolume.NodeOf(old) != node {
		return "may only update volumes that are its folders"
	}
	masked := next.DeepCopy()
	// a conflict is for the store to find
	masked.ManagedFields = old.ManagedFields
	masked.ResourceVersion = old.ResourceVersion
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
	if done := slices.DeleteFunc(slices.Clone(old.Finalizers), func(f string) bool { return f == localvolume.Finalizer }); old.DeletionTimestamp != nil &&
		slices.Equal(done, next.Finalizers) {
		masked.Finalizers = old.Finalizers
	}
	if !equality.Semantic.DeepEqual(masked.ObjectMeta, old.ObjectMeta) || !equality.Semantic.DeepEqual(masked.Spec, old.Spec) {
		return "may only say of a volume that its folder was made, or that it is done with"
	}
	return ""
}

// restrictedRecord holds a node to the changes of a VolumeCopies that belong to its agent.
func restrictedRecord(node string, a *Attributes) string {
	old, had := a.Old.(*copies.VolumeCopies)
	next, has := a.Object.(*copies.VolumeCopies)
	if !had || !has {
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
	old, had := a.Old.(*corev1.PersistentVolumeClaim)
	next, has := a.Object.(*corev1.PersistentVolumeClaim)
	if !had || !has || a.Subresource != "status" {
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
