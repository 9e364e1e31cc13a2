package holtapi

import (
	"strings"
	"time"

	"github.com/holt-project/holt/internal/plaintext"
)

const (
	// MaxLogLines bounds the lines of a LogExcerpt, and MaxLogLine the characters of each.
	MaxLogLines = 8
	MaxLogLine  = 300
	// MaxRecentChanges bounds the changes that are shown with a problem.
	MaxRecentChanges = 3
)

// These introduce the last part of a cause, if Holt has only a suspicion, or none at all.
const (
	PossibleCause = "; a possible cause: "
	UnknownCause  = ", and Holt does not know why"
)

// WithPossibleCause returns a reason that ends with a possible cause, in place of any that it had.
func WithPossibleCause(reason, cause string) string {
	reason, _, _ = strings.Cut(reason, PossibleCause)
	reason, _, _ = strings.Cut(reason, UnknownCause)
	return plaintext.ShortLine(reason+PossibleCause+cause, MaxDiagnosisText)
}

// WithOutput returns a reason along with a program's output, for a reader who may see both. A possible cause stays at the end.
func WithOutput(reason, output string) string {
	if output == "" {
		return reason
	}
	evidence, suspicion, hasSuspicion := strings.Cut(reason, PossibleCause)
	text := Joined(evidence, output)
	if hasSuspicion {
		text += PossibleCause + suspicion
	}
	return plaintext.ShortLine(text, MaxDiagnosisText)
}

// LogExcerpt is the end of the log of a container that is in the namespace of the problem.
type LogExcerpt struct {
	Pod       string `json:"pod"`
	Container string `json:"container"`
	// Previous is set if the lines are those of the container's previous run.
	Previous bool `json:"previous,omitempty"`
	// Lines are single lines of printable characters. They are left out if the user may not read logs, if the node does
	// not answer, and in the console's live stream.
	Lines []string `json:"lines,omitempty"`
	// Suspect is set if a setting of the pod fits an error in the lines. The finding then gives it as a possible cause.
	Suspect string `json:"suspect,omitempty"`
	// If the pod is gone and its name unknown, Pod is empty until the lines have been read. The app says where to look.
	AppResource, AppName string `json:"-"`
}

// RecentChange is an edit of an app, or of an object that it uses, that came shortly before a problem began.
type RecentChange struct {
	Object string    `json:"object"` // kind/name
	Time   time.Time `json:"time"`
	// Summary says what changed, as in "key password changed". It never contains a value of a Secret.
	Summary string `json:"summary"`
	// User is empty if Holt does not know who made the change.
	User string `json:"user,omitempty"`
	// Rollout is set if the change replaced the app's pods, so that kubectl rollout undo reverts it.
	Rollout bool `json:"rollout,omitempty"`
}
