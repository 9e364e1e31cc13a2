package holtapi

import (
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// BackupSummary sums up the backups of the PersistentVolumeClaims (PVCs).
type BackupSummary struct {
	// Enabled says that the cluster backs up its volumes. Otherwise, only NotBackedUp is set.
	Enabled bool `json:"enabled"`
	// NotBackedUp counts the PVCs that --backup-to would protect.
	NotBackedUp     int    `json:"notBackedUp,omitempty"`
	Location        string `json:"location,omitempty"`
	IntervalSeconds int64  `json:"intervalSeconds,omitempty"`
	// States counts all PVCs, except for those that are being restored.
	States map[volumebackup.State]int `json:"states,omitempty"`
	// Claims has a limited number of those PVCs, with the worst first. It leaves out the Excluded ones.
	Claims []ClaimBackup `json:"claims,omitempty"`
}

// RestoreSummary sums up the PVCs that are being filled from a backup. A PVC leaves the sums when its restore is complete.
type RestoreSummary struct {
	Count         int   `json:"count"`
	RestoredBytes int64 `json:"restoredBytes"`
	// TotalBytes counts only the restores whose size is known.
	TotalBytes int64 `json:"totalBytes"`
	// Claims has a limited number of the PVCs: first the failing restores, then the running ones, and then those that wait.
	Claims []ClaimBackup `json:"claims"`
}

// ClaimBackup describes the backups of one PVC, or the restore into it. See volumebackup.Protection for the fields.
type ClaimBackup struct {
	Namespace     string             `json:"namespace"`
	Name          string             `json:"name"`
	State         volumebackup.State `json:"state"`
	Reason        string             `json:"reason,omitempty"`
	Warning       string             `json:"warning,omitempty"`
	LastGood      time.Time          `json:"lastGood,omitzero"`
	Verified      time.Time          `json:"verified,omitzero"`
	RestoredBytes int64              `json:"restoredBytes,omitempty"`
	TotalBytes    int64              `json:"totalBytes,omitempty"`
}

// RestoreProgress returns a text such as "512 MiB of 2.0 GiB". It is empty while the total is unknown.
func RestoreProgress(restoredBytes, totalBytes int64) string {
	if totalBytes == 0 {
		return ""
	}
	return FormatSize(restoredBytes) + " of " + FormatSize(max(totalBytes, 1<<20)) // never "0 MiB of 0 MiB"
}
