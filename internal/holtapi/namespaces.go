package holtapi

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
)

// The routes for recovery points and for the trash of namespaces. They run on the leader, and take their parameters in the query.
const (
	NamespacesPrefix = "/holt/v1/namespaces/"
	// PathRecoveryPoints answers GET with a list of RecoveryPoints, the newest first. It takes an optional namespace. With into, which
	// only a cluster administrator may pass, each backup has the grant for that existing namespace.
	PathRecoveryPoints = NamespacesPrefix + "points"
	// PathTakeRecoveryPoint answers POST with a stream of BackupUpdates, the last of which has the Point. It takes a namespace and a
	// reason. It fails with 412 if the cluster has no location, and with 404 if some server is too old. The Point may be incomplete.
	PathTakeRecoveryPoint = NamespacesPrefix + "backup"
	// PathRecoveryPointObjects answers GET with a SavedNamespace. It takes a namespace and a point.
	PathRecoveryPointObjects = NamespacesPrefix + "objects"
	// PathContinueNamespace answers POST. It lets a namespace's users see and restore the backups of an earlier namespace, as if they
	// were its own. It takes a namespace and the earlier uid, and is only for cluster administrators.
	PathContinueNamespace = NamespacesPrefix + "continue"
	// PathUndoRecoveryPoints answers POST. It takes a namespace and the point that it goes back to, and marks its later points as undone.
	// Without a point, the namespace gets other content altogether, and all of its points are undone.
	PathUndoRecoveryPoints = NamespacesPrefix + "undo"
	// PathForgetRecoveryPoints answers POST with a stream of BackupUpdates. It takes a namespace, and deletes the points of the deleted
	// namespaces with that name. It is only for cluster administrators.
	PathForgetRecoveryPoints = NamespacesPrefix + "forget"
	// PathRestoreImages answers POST once the pushed images of a point, or of the trashed namespace with a uid, can be pulled from the
	// namespace into. It also takes the namespace that they were saved from. It writes the ImageManifests and ImageTags itself, so a
	// client skips those kinds. A tag that exists is moved back to its saved image, and other tags stay. It can be repeated.
	PathRestoreImages = NamespacesPrefix + "images"

	// PathNamespaceTrash answers GET with a list of TrashedNamespaces, the newest first. The trash is only for cluster administrators.
	PathNamespaceTrash = NamespacesPrefix + "trash"
	// PathTrashedObjects answers GET with a SavedNamespace. It takes a uid.
	PathTrashedObjects = NamespacesPrefix + "trash-objects"
	// PathEraseTrashed answers POST. It erases the objects and images of the namespace with a uid.
	PathEraseTrashed = NamespacesPrefix + "trash-erase"
)

// The parameters of the routes, besides ParamNamespace.
const (
	ParamPoint  = "point"
	ParamUID    = "uid"
	ParamInto   = "into"
	ParamReason = "reason"
	// ParamIfChanged makes PathTakeRecoveryPoint pass over a namespace that has no volumes to back up and no new objects. The Point is
	// then the last one, or nil.
	ParamIfChanged = "ifChanged"
)

// ReasonRestore is the reason of a point that saves what a restore is about to replace. No command selects such a point or its backups
// by default, because a repeated restore would then undo the first.
const ReasonRestore = "before a restore"

// WasUndone reports whether a point had been undone by a time. The zero time stands for now.
func WasUndone(undone, at time.Time) bool {
	return !undone.IsZero() && (at.IsZero() || at.After(undone))
}

// SavedNamespace has the objects of one namespace at one instant.
type SavedNamespace struct {
	Taken     time.Time        `json:"taken"`
	Namespace corev1.Namespace `json:"namespace"`
	// Objects have their UIDs and their status. Events, and the pods that a controller would replace, are left out.
	Objects []*unstructured.Unstructured `json:"objects"`
	// Volumes are the PersistentVolumes of the namespace's claims.
	Volumes []corev1.PersistentVolume `json:"volumes,omitempty"`
	// Withheld names the resources whose objects were left out of an answer, because the user may not list them.
	Withheld []string `json:"withheld,omitempty"`
}

// RecoveryPoint is a backup of a namespace: its objects, its pushed images and its volumes.
type RecoveryPoint struct {
	ID           string    `json:"id"`
	Namespace    string    `json:"namespace"`
	NamespaceUID types.UID `json:"namespaceUID"`
	// Foreign says that the point does not belong to the namespace that has the name now, if any. Only administrators see such points.
	Foreign bool `json:"foreign,omitempty"`
	// Taken is when the objects were saved. The volumes follow.
	Taken time.Time `json:"taken"`
	// Reason is empty for a scheduled point.
	Reason  string `json:"reason,omitempty"`
	Objects int    `json:"objects"`
	// Complete says that the point has its objects and images, and an intact backup of every claim that Holt was to back up.
	Complete bool `json:"complete"`
	// Undone is when a restore took the namespace back to a time before this point.
	Undone time.Time `json:"undone,omitzero"`
	// Problem says why the point is incomplete, unless that is only for its claims.
	Problem string       `json:"problem,omitempty"`
	Claims  []PointClaim `json:"claims,omitempty"`
}

// PointClaim is a PersistentVolumeClaim's part of a RecoveryPoint.
type PointClaim struct {
	Name string `json:"name"`
	// Backup is nil if the point lacks the claim's data. Missing then says why.
	Backup  *VolumeBackup `json:"backup,omitempty"`
	Missing string        `json:"missing,omitempty"`
	// Skipped says that Holt was not to back the claim up, so the point is complete without it.
	Skipped bool `json:"skipped,omitempty"`
}

// TrashedNamespace is a deleted namespace that can still be restored.
type TrashedNamespace struct {
	Name    string    `json:"name"`
	UID     types.UID `json:"uid"`
	Deleted time.Time `json:"deleted"`
	Expires time.Time `json:"expires"`
	Objects int       `json:"objects"`
	// Volumes names the PersistentVolumes that its claims had.
	Volumes []string `json:"volumes,omitempty"`
	// Late says that some objects may be missing, because the namespace was saved after the deletion of its content could begin.
	Late bool `json:"late,omitempty"`
}
