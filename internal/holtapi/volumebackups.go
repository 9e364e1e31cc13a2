package holtapi

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
)

// The routes. They take their parameters in the query. Each POST answers with a stream of BackupUpdates in JSON, and is canceled
// when the connection breaks.
const (
	VolumeBackupsPrefix = "/holt/v1/volume-backups/"
	// PathVolumeBackups answers GET with a list of BackedUpClaims. It takes an optional namespace and claim.
	PathVolumeBackups = VolumeBackupsPrefix + "list"
	// PathVolumeBackup backs up a claim, along with the other claims of its pods. It takes a namespace and a claim.
	PathVolumeBackup = VolumeBackupsPrefix + "backup"
	// PathVolumeBackupState backs up the cluster's state and its pushed images.
	PathVolumeBackupState = VolumeBackupsPrefix + "state"
	// PathVolumeRestore restores a claim in place. It takes a namespace, a claim, a backup and a volume.
	PathVolumeRestore = VolumeBackupsPrefix + "restore"
	// PathVolumeDump answers GET with the saved output of a command, as a stream of package transfer. It takes a namespace, a backup
	// and a volume.
	PathVolumeDump = VolumeBackupsPrefix + "dump"
	// PathVolumeForget deletes the backups of a volume, or only the damaged ones if a claim uses it. It takes a volume.
	PathVolumeForget = VolumeBackupsPrefix + "forget"
)

// The parameters of the routes.
const (
	ParamNamespace = "namespace"
	ParamClaim     = "claim"
	ParamBackup    = "backup"
	ParamVolume    = "volume"
)

// BackedUpClaim is a PersistentVolumeClaim that exists or has backups.
type BackedUpClaim struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Protection is nil if the claim does not exist.
	Protection *volumebackup.Protection `json:"protection,omitempty"`
	// Output is the end of the error output of a backup command that has failed. It is only for users who may read a dump.
	Output string `json:"output,omitempty"`
	// Volume is the claim's present volume, or empty.
	Volume string `json:"volume,omitempty"`
	// Backups has the backups of all claims that have had this name, the newest first.
	Backups []VolumeBackup `json:"backups"`
}

// VolumeBackup is one backup of one volume.
type VolumeBackup struct {
	ID     string          `json:"id"`
	Volume string          `json:"volume"`
	Taken  time.Time       `json:"taken"`
	Pause  metav1.Duration `json:"pause"`
	Files  int64           `json:"files"`
	// Bytes is the disk space that the data takes, and SentBytes is how much was uploaded.
	Bytes     int64 `json:"bytes"`
	SentBytes int64 `json:"sentBytes"`
	// Verified is when the backup was last read back and found intact.
	Verified time.Time `json:"verified,omitzero"`
	Damaged  bool      `json:"damaged,omitempty"`
	// BeforeRestore says that the backup belongs to a point with ReasonRestore.
	BeforeRestore bool `json:"beforeRestore,omitempty"`
	// Dump says that the backup is the output of a command.
	Dump bool `json:"dump,omitempty"`
	// Repository and Snapshot identify the backup for restic.
	Repository string `json:"repository"`
	Snapshot   string `json:"snapshot"`
	// Spec has the class, size and modes that the claim had.
	Spec corev1.PersistentVolumeClaimSpec `json:"spec"`
	// Node is a Ready node for a restored copy, preferably the one that the backup was taken on. It may be empty.
	Node string `json:"node,omitempty"`
	// Grant lets a backup from an earlier namespace with the same name be restored. Only cluster administrators see such backups.
	Grant string `json:"grant,omitempty"`
}

// BackupUpdate is one message about a running operation. The last one has Done or Error set.
type BackupUpdate struct {
	Progress volumebackup.Progress `json:"progress,omitzero"`
	Done     bool                  `json:"done,omitempty"`
	Error    string                `json:"error,omitempty"`
	// Claims has the backups that PathVolumeBackup has taken, or that PathVolumeForget has deleted.
	Claims []BackedUpClaim `json:"claims,omitempty"`
	// Point is the result of PathTakeRecoveryPoint.
	Point *RecoveryPoint `json:"point,omitempty"`
	// Forgotten counts the points that PathForgetRecoveryPoints has deleted.
	Forgotten int `json:"forgotten,omitempty"`
}
