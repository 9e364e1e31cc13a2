package volumebackup

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

const (
	// RestoreAnnotation of a claim holds a Restore as JSON. It comes with transfer.IncompleteAnnotation, which holds the
	// claim's pods back, and the leader removes both when the data is complete.
	RestoreAnnotation = "volumes.holt.dev/restore"
	// RestoredAnnotation of a claim says which backup the claim was last filled from. The leader writes it when it removes the
	// request.
	RestoredAnnotation = "volumes.holt.dev/restored-from"
	// WaitForNodesAnnotation of a claim keeps its pods from being scheduled, so that the volumes of a restored cluster do not
	// all end up on the first node. Its value is the number of Ready nodes at which the leader removes it. The leader also
	// removes it when nodes have stopped joining.
	WaitForNodesAnnotation = "volumes.holt.dev/wait-for-nodes"
)

// Restore asks the leader to fill a claim from a backup. It only ever fills an empty volume, so it does no harm if an old
// request comes back with a backup of the cluster's state or with a manifest.
type Restore struct {
	// Backup is the ID of the backup, and Volume selects one of its volumes.
	Backup string `json:"backup"`
	Volume string `json:"volume"`
	// Grant is needed if the backup was taken in a namespace with another UID. Only a cluster administrator can obtain it.
	Grant string `json:"grant,omitempty"`
	// Retain gives the new volume the reclaim policy Retain, because the old one had it.
	Retain bool `json:"retain,omitempty"`
}

// RestoreOf returns the claim's request, if it has one. A malformed request is returned as the zero Restore.
func RestoreOf(claim *corev1.PersistentVolumeClaim) (request Restore, requested bool) {
	if !IsRestoring(claim) {
		return Restore{}, false
	}
	return decode[Restore](claim.Annotations[RestoreAnnotation]), true
}

// IsRestoring reports whether the claim has a request. claim may be nil.
func IsRestoring(claim *corev1.PersistentVolumeClaim) bool {
	return claim != nil && claim.Annotations[RestoreAnnotation] != "" && claim.Annotations[transfer.IncompleteAnnotation] != ""
}

// AwaitsImport reports whether the claim is incomplete although no restore is going to fill it. claim may be nil.
func AwaitsImport(claim *corev1.PersistentVolumeClaim) bool {
	return claim != nil && claim.Annotations[transfer.IncompleteAnnotation] != "" && !IsRestoring(claim)
}

// Restored is a restore that has finished.
type Restored struct {
	// Claim is the claim's UID, so that a copy of the claim does not pass for restored.
	Claim types.UID `json:"claim"`
	Restore
	// Finished is when the claim got the data. Its earlier backups hold the data that was replaced.
	Finished time.Time `json:"finished"`
}

// Encode returns the value of RestoredAnnotation.
func (r Restored) Encode() string { return encode(r) }

// LastRestore returns the claim's last restore, or the zero Restored.
func LastRestore(claim *corev1.PersistentVolumeClaim) Restored {
	restored := decode[Restored](claim.Annotations[RestoredAnnotation])
	if restored.Claim != claim.UID {
		return Restored{}
	}
	return restored
}

// Supersedes reports whether the restore has replaced the data that a backup of the same claim holds.
func (r Restored) Supersedes(backup string, taken time.Time) bool {
	return backup != r.Backup && taken.Before(r.Finished)
}

// RestoringHealth is the health of a usable volume whose claim is being restored.
const RestoringHealth copies.Health = "Restoring"

// HealthOfClaim is like volumedata.HealthOfClaim, but does not mistake a restore for an unfinished import. claim may be nil.
func HealthOfClaim(claim *corev1.PersistentVolumeClaim, health copies.Health) copies.Health {
	if IsRestoring(claim) && health != copies.Unavailable {
		return RestoringHealth
	}
	return volumedata.HealthOfClaim(claim, health)
}

// Annotations returns the annotations that make the request.
func (r Restore) Annotations() map[string]string {
	return map[string]string{RestoreAnnotation: encode(r), transfer.IncompleteAnnotation: "true"}
}
