package registry

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

// discardTimeout is how long the body of a rejected request is read.
const discardTimeout = 5 * time.Second

// ociError is an error in the format of the OCI distribution specification.
type ociError struct {
	status  int
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (r *ociError) Error() string { return r.Message }

func newError(status int, code, format string, args ...any) *ociError {
	return &ociError{status, code, fmt.Sprintf(format, args...)}
}

func asOCIError(err error) *ociError {
	if r, ok := errors.AsType[*ociError](err); ok {
		return r
	}
	if _, ok := errors.AsType[blobs.ShareError](err); ok {
		return newError(http.StatusInsufficientStorage, "DENIED",
			"%v. A deleted image counts until its manifest is gone (kubectl get imagemanifests), and for at least %.0f minutes after its push "+
				"or the server's start", err, blobs.Lease.Minutes())
	}
	switch {
	case errors.Is(err, blobs.ErrNoRoom):
		return newError(http.StatusInsufficientStorage, "DENIED",
			"%v. Free up disk space, change that flag, or delete images (kubectl get imagetags,imagemanifests -A). "+
				"An image's files are kept for %.0f minutes after a push, even if the image is deleted. "+
				"Those of a deleted namespace stay while it is in the trash (holt namespace trash)",
			err, blobs.Lease.Minutes())
	case errors.Is(err, blobs.ErrDigest):
		return newError(http.StatusBadRequest, "DIGEST_INVALID", "%v: export the image again", err)
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return newError(http.StatusForbidden, "DENIED", "%v", err)
	}
	return newError(http.StatusServiceUnavailable, "UNAVAILABLE", "%v: try again, or see holt status", err)
}

// orUnknown gives the error of a missing blob its status and code.
func orUnknown(err error, status int, code string) error {
	if errors.Is(err, replica.ErrUnknown) {
		return newError(status, code, "%v: push the image again", err)
	}
	return err
}

func (c *call) fail(err error) {
	response := asOCIError(err)
	c.w.Header().Del(headerDigest)
	_ = c.json(response.status, "application/json", map[string]any{"errors": []*ociError{response}}) // never fails
}

// discardBody sends the response, and reads the rest of an upload until the client has noticed. If the client has asked for
// "Connection: close", net/http would close the connection with unread data, and the client would only see a reset.
func (c *call) discardBody() {
	if c.ProtoMajor != 1 || c.ContentLength == 0 {
		return
	}
	// After any error, the client is gone or has had its time.
	control := http.NewResponseController(c.w)
	if control.Flush() == nil && control.SetReadDeadline(time.Now().Add(discardTimeout)) == nil {
		_, _ = io.Copy(io.Discard, c.Body)
	}
}
