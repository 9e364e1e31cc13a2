package transfer

import (
	"context"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// settleTimeout bounds the attempts to settle after a request. It covers the election of a leader.
	settleTimeout = 30 * time.Second
	pollInterval  = 250 * time.Millisecond
)

// subject is the volume of a request.
type subject struct {
	kind transfer.Kind
	name string
}

type operation struct {
	purpose string
	serve   func(*Service, http.ResponseWriter, *http.Request, subject) error
}

func operationOf(r *http.Request) operation {
	switch r.Method + " " + r.PathValue("operation") {
	case "GET export":
		return operation{"an export", (*Service).export}
	case "PUT import":
		return operation{"an import", (*Service).importArchive}
	case "POST send":
		return operation{"a move", (*Service).send}
	case "PUT receive":
		return operation{"a move", (*Service).receive}
	case "POST settle":
		return operation{"a cleanup", func(s *Service, _ http.ResponseWriter, r *http.Request, v subject) error {
			return s.settle(r.Context(), v)
		}}
	}
	return operation{}
}

// Serve answers a request with the path values kind, name and operation. It returns an error only before it has answered.
func (s *Service) Serve(w http.ResponseWriter, r *http.Request) error {
	v := subject{transfer.Kind(r.PathValue("kind")), r.PathValue("name")}
	op := operationOf(r)
	validKind := v.kind == transfer.Directory || v.kind == transfer.Image
	validName := len(validation.IsDNS1123Subdomain(v.name)) == 0
	if op.serve == nil || !validKind || !validName {
		return apierrors.NewBadRequest("no such operation on a volume: " + r.Method + " " + r.URL.Path)
	}
	if v.kind == transfer.Image && s.Images == nil {
		return transfer.Conflictf("the agent on node %s does not support disk images", s.Node)
	}
	release, err := s.Hold(v.name, op.purpose)
	if err != nil {
		return err
	}
	defer release()
	err = op.serve(s, w, r, v)
	// Clean up whether or not the operation has succeeded.
	if s.hasBegun(v) {
		// A failed cleanup is logged and left to Settle. It does not change the result of the request.
		s.settleWithRetries(r.Context(), v)
	}
	return err
}

// settleWithRetries ignores the cancellation of ctx, because an interrupted request is often the very reason to clean up.
// It gives up after settleTimeout or a Forbidden error, logs the failure, and leaves the rest to Settle.
func (s *Service) settleWithRetries(ctx context.Context, v subject) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	for {
		err := s.settle(ctx, v)
		if err == nil {
			return
		}
		if apierrors.IsForbidden(err) || !sleep.For(ctx, pollInterval) {
			s.Log.Warn("cannot clean up after a volume transfer; will retry", "volume", v.name, "error", err)
			return
		}
	}
}
