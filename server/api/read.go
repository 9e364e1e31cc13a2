package api

import (
	"context"
	"errors"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/kinds"
)

// reader serves gets and lists from this server's store.
type reader struct {
	store *storage.Store
	kinds *kinds.Registry
	now   func() time.Time
}

// get returns one object or its subresource.
func (rd *reader) get(ctx context.Context, r *request) (response, error) {
	version := r.query.Get("resourceVersion")
	o, err := rd.store.Get(ctx, r.key(), version)
	if errors.Is(err, fsm.ErrNotFound) {
		o, err = rd.getKeptConfig(r)
	} else if err == nil {
		o = rd.forPod(r, o)
	}
	// Check the kind even if the read failed. If its CRD is gone, the client must learn that, not that one object is missing.
	if kindErr := refreshKind(rd.kinds, r); kindErr != nil {
		return response{}, kindErr
	}
	switch {
	case errors.Is(err, fsm.ErrNotFound):
		return response{}, apierrors.NewNotFound(r.resource(), r.info.Name)
	case err != nil:
		return response{}, err
	case version == "":
		o = withRenewedLease(rd.store.View(), o, rd.now())
	}
	return r.answer(http.StatusOK, o)
}

// answer returns the response for o: the object itself, or the requested subresource.
func (r *request) answer(code int, o *fsm.Object) (response, error) {
	if r.sub == nil || r.sub.GVK == r.kind.GVK { // "status" is the whole object
		return response{code: code, object: o}, nil
	}
	v, err := r.kind.Convert(r.http.Context(), o.Value)
	if err != nil {
		return response{}, err
	}
	body, err := r.sub.Get(v)
	if err != nil {
		return response{}, err
	}
	body.GetObjectKind().SetGroupVersionKind(r.sub.GVK)
	return response{code: code, value: body}, nil
}
