package transfer

import (
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Kind says how a node keeps a volume.
type Kind string

const (
	// Directory is a volume of the class local.
	Directory Kind = "folder"
	// Image is a volume or a volume snapshot that has a record.
	Image Kind = "image"
)

// Prefix begins each route of an agent.
const Prefix = "/volumes/"

// IncompleteAnnotation of a claim says that an import has not finished. No agent mounts such a claim.
const IncompleteAnnotation = "volumes.holt.dev/incomplete"

// WithinShares is the value that admission gives IncompleteAnnotation if a namespace's own user asks for a restore. Any other
// value exempts the claim from its namespace's shares.
const WithinShares = "within-shares"

// Info begins a stream.
type Info struct {
	// Bytes estimates the size of the archive. Zero is unknown.
	Bytes int64 `json:"bytes,omitempty"`
	// Move is the ID of the move, for a volume of the class local.
	Move string `json:"move,omitempty"`
}

// Conflictf returns a Conflict error, with which an agent tells the command that nothing was changed.
func Conflictf(format string, args ...any) error {
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: http.StatusConflict,
		Reason: metav1.StatusReasonConflict, Message: fmt.Sprintf(format, args...)}}
}
