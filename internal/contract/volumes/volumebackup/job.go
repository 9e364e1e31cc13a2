package volumebackup

import (
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
)

// The routes of an agent. Each takes a job by POST, and responds with a stream of Updates in JSON. The job is canceled when
// the connection breaks.
const (
	AgentPrefix = "/volume-backups/"
	BackupPath  = AgentPrefix + "backup"
	RestorePath = AgentPrefix + "restore"
)

// SessionPrefix begins the paths at which the leader serves restic's REST protocol to the node that is running a job.
const SessionPrefix = "/holt/v1/restic/"

// Volume identifies a volume on the agent's node.
type Volume struct {
	Name      string        `json:"name"`
	Kind      transfer.Kind `json:"kind"`
	Namespace string        `json:"namespace"`
	Claim     string        `json:"claim"`
}

// Repository says how to reach one restic repository for as long as a job runs.
type Repository struct {
	URL      string `json:"url"`
	Password string `json:"password"`
	// Key is the name of the key file that the password opens.
	Key string `json:"key"`
}

// BackupJob asks for a backup of some volumes at one instant.
type BackupJob struct {
	Sources []Source `json:"sources"`
	// MaxPause applies to the pods that have no MaxPauseAnnotation.
	MaxPause time.Duration `json:"maxPause"`
}

// Source is one volume of a BackupJob.
type Source struct {
	Volume     Volume     `json:"volume"`
	Repository Repository `json:"repository"`
	// Parent is the ID of the volume's previous snapshot, or empty.
	Parent string `json:"parent,omitempty"`
}

// RestoreJob asks to fill a volume from a snapshot.
type RestoreJob struct {
	Volume     Volume     `json:"volume"`
	Repository Repository `json:"repository"`
	Snapshot   string     `json:"snapshot"`
	// Bytes is the disk space that the data needs.
	Bytes int64 `json:"bytes"`
	// InPlace replaces the volume's data. Without it, the volume must be empty.
	InPlace bool `json:"inPlace,omitempty"`
}

// Progress says how far one step of a job is, in bytes. Total is zero if it is unknown.
type Progress struct {
	Step  string `json:"step,omitempty"`
	Done  int64  `json:"done,omitempty"`
	Total int64  `json:"total,omitempty"`
}

// Update is one message about a job. The last one has either a Result or a Failure.
type Update struct {
	Progress
	// Captured marks the instant that the backup represents.
	Captured bool     `json:"captured,omitempty"`
	Result   *Result  `json:"result,omitempty"`
	Failure  *Failure `json:"failure,omitempty"`
}

// Result is the outcome of a job. It is empty for a restore.
type Result struct {
	Pause time.Duration `json:"pause,omitempty"`
	// Saved has an entry for each source.
	Saved []Saved `json:"saved,omitempty"`
}

// Saved describes the backup of one volume.
type Saved struct {
	Volume string `json:"volume"`
	// StoredWith is the source whose repository has the snapshot. It is another volume only if the two share a dump.
	StoredWith string `json:"storedWith"`
	Snapshot   string `json:"snapshot"`
	Files      int64  `json:"files"`
	// Bytes is the disk space that the data takes.
	Bytes int64 `json:"bytes"`
	Dump  bool  `json:"dump,omitempty"`
}

// Cause tells the leader how to react to a Failure. Most failures have none, and are simply retried.
type Cause string

const (
	// CauseUnprotected means that somebody has to change something first, such as restart a pod.
	CauseUnprotected Cause = "Unprotected"
	// CauseCostly means that the attempt has paused a pod or loaded it with a command, so it should not be repeated soon.
	CauseCostly Cause = "Costly"
	// CauseRestic means that restic has failed, so the repository may be damaged.
	CauseRestic Cause = "Restic"
)

// Failure is the error of a job.
type Failure struct {
	Cause Cause `json:"cause,omitempty"`
	// Message is for everyone who may see the claim.
	Message string `json:"message"`
	// Output is the end of a backup command's error output. It may hold secrets or data, so it is only for users who may read a
	// dump, and Error leaves it out.
	Output string `json:"output,omitempty"`
	// OutputIsSeparate is false if the agent is of v0.4.0, which quotes the output in Message.
	OutputIsSeparate bool `json:"outputIsSeparate,omitempty"`
}

func (f *Failure) Error() string { return f.Message }
