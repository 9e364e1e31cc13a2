package restorejournal

import (
	"encoding/json"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

const (
	// Annotation has a Journal as JSON. An administrator puts it on the Namespace, and other users on the ConfigMap.
	Annotation = "holt.dev/restore"
	// ConfigMap is in the namespace that is being restored. Any of its editors can write it.
	ConfigMap = "holt-restore"
	// RestoredFromAnnotation of a Namespace has the UID of the one that it was restored or copied from.
	RestoredFromAnnotation = "holt.dev/restored-from"
)

// Stage is what a restore is doing.
type Stage string

// The stages, in their order.
const (
	Backup    Stage = "backup"
	Volumes   Stage = "volumes"
	Workloads Stage = "workloads"
	Ready     Stage = "ready"
)

// Journal says what is being restored, and how far that has come.
type Journal struct {
	ID    string `json:"id"`
	Stage Stage  `json:"stage"`
	// Reached is when the stage began, by the command's clock.
	Reached time.Time `json:"reached,omitzero"`
	// From is the namespace that was saved. Either Point or Trashed identifies the source.
	From    string    `json:"from"`
	Point   string    `json:"point,omitempty"`
	Trashed types.UID `json:"trashed,omitempty"`
	// At is the value of --at, which may be an age and so mean another time when it is repeated.
	At string `json:"at,omitempty"`
	// Undo is the point that has the namespace as it was before the restore.
	Undo string `json:"undo,omitempty"`
}

// IsHalfDone reports whether the restore has begun to change the namespace, and has yet to create its workloads.
func (j Journal) IsHalfDone() bool { return j.Stage == Volumes || j.Stage == Workloads }

// ResumeCommand returns the command that resumes the restore into the namespace target.
func (j Journal) ResumeCommand(target string) string {
	if j.From == target {
		return "holt namespace restore " + target
	}
	return "holt namespace restore " + j.From + " --into " + target
}

// Encode returns the value of Annotation.
func (j Journal) Encode() string {
	encoded, _ := json.Marshal(j) // strings and the present time always encode
	return string(encoded)
}

// Decode returns the journal in an object's annotations. A malformed one counts as missing.
func Decode(annotations map[string]string) (j Journal, exists bool) {
	if json.Unmarshal([]byte(annotations[Annotation]), &j) != nil || j.ID == "" || j.Point == "" && j.Trashed == "" {
		return Journal{}, false
	}
	return j, true
}
