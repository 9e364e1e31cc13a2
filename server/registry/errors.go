package registry

import (
	"errors"
	"fmt"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

// refusal is an error in the form of the specification.
type refusal struct {
	status  int
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (r *refusal) Error() string { return r.Message }

func refuse(status int, code, format string, args ...any) *refusal {
	return &refusal{status, code, fmt.Sprintf(format, args...)}
}

func asRefusal(err error) *refusal {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	switch {
	case errors.Is(err, blobs.ErrNoRoom):
		return refuse(http.StatusInsufficientStorage, "DENIED",
			"%v. Make room, change that flag, or delete images (kubectl get imagetags,imagemanifests -A); their files stay for %.0f minutes after a push",
			err, blobs.Lease.Minutes())
	case errors.Is(err, blobs.ErrDigest):
		return refuse(http.StatusBadRequest, "DIGEST_INVALID", "%v: export the image again", err)
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		return refuse(http.StatusForbidden, "DENIED", "%v", err)
	}
	return refuse(http.StatusServiceUnavailable, "UNAVAILABLE", "%v: try again, or see holt status", err)
}

// orUnknown gives the error of a missing blob its status and code.
func orUnknown(err error, status int, code string) error {
	if errors.Is(err, replica.ErrUnknown) {
		return refuse(status, code, "%v: push the image again", err)
	}
	return err
}

func (c *call) fail(err error) {
	refused := asRefusal(err)
	c.w.Header().Del(headerDigest)
	_ = c.json(refused.status, "application/json", map[string]any{"errors": []*refusal{refused}}) // never fails
}
