package backupapi

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumebackup"
)

// The routes. They take their parameters in the query. Each POST answers with a stream of Updates in JSON, and is canceled
// when the connection breaks.
const (
	Prefix = "/holt/v1/volume-backups/"
	// PathList answers GET with a list of Claims. It takes an optional namespace and claim.
	PathList = Prefix + "list"
	// PathBackup backs up a claim, along with the other claims of its pods. It takes a namespace and a claim.
	PathBackup = Prefix + "backup"
	// PathState backs up the cluster's state and its pushed images.
	PathState = Prefix + "state"
	// PathRestore restores a claim in place. It takes a namespace, a claim, a backup and a volume.
	PathRestore = Prefix + "restore"
	// PathDump answers GET with the saved output of a command, as a stream of package transfer. It takes a namespace, a backup
	// and a volume.
	PathDump = Prefix + "dump"
	// PathForget deletes the backups of a volume, or only the damaged ones if a claim uses it. It takes a volume.
	PathForget = Prefix + "forget"
)

// Paths lists the routes.
var Paths = []string{PathList, PathBackup, PathState, PathRestore, PathDump, PathForget}

// The parameters of the routes.
const (
	ParamNamespace = "namespace"
	ParamClaim     = "claim"
	ParamBackup    = "backup"
	ParamVolume    = "volume"
)

// Claim is a PersistentVolumeClaim that exists or has backups.
type Claim struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Protection is nil if the claim does not exist.
	Protection *volumebackup.Protection `json:"protection,omitempty"`
	// Volume is the claim's present volume, or empty.
	Volume string `json:"volume,omitempty"`
	// Backups has the backups of all claims that have had this name, the newest first.
	Backups []Backup `json:"backups"`
}

// Backup is one backup of one volume.
type Backup struct {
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

// Update is one message about a running operation. The last one has Done or Error set.
type Update struct {
	Progress volumebackup.Progress `json:"progress,omitzero"`
	Done     bool                  `json:"done,omitempty"`
	Error    string                `json:"error,omitempty"`
	// Claims has the backups that PathBackup has taken, or that PathForget has deleted.
	Claims []Claim `json:"claims,omitempty"`
}
