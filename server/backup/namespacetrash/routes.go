package namespacetrash

import (
	"context"
	"errors"
	"net/http"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/objects/trashed"
	"github.com/holt-project/holt/server/transport/admin"
	"github.com/holt-project/holt/server/transport/forward"
)

var errNotAdmin = errors.New("only a cluster administrator may use the trash of namespaces")

var responses = admin.Errors{
	{Err: errNotAdmin, Code: http.StatusForbidden},
	{Err: trashed.ErrNotFound, Code: http.StatusNotFound, Advice: "see holt namespace trash"},
}

// Routes returns the handlers of the trash, by path.
func (t *Trash) Routes() map[string]forward.Handler {
	return map[string]forward.Handler{
		holtapi.PathNamespaceTrash: t.handler(func(_ context.Context, v fsm.View, _ types.UID) (any, error) { return trashed.List(v), nil }),
		holtapi.PathTrashedObjects: t.handler(func(_ context.Context, v fsm.View, uid types.UID) (any, error) { return trashed.Objects(v, uid) }),
		holtapi.PathEraseTrashed:   t.handler(t.erase),
	}
}

func (t *Trash) handler(serve func(context.Context, fsm.View, types.UID) (any, error)) forward.Handler {
	return forward.Handler{Serve: func(w http.ResponseWriter, r *http.Request, user auth.User) {
		var result any
		err := t.admit(r.Context(), user)
		if err == nil {
			result, err = serve(r.Context(), t.Store.View(), types.UID(r.URL.Query().Get(holtapi.ParamUID)))
		}
		responses.Respond(w, result, err)
	}}
}

// admit brings the store up to date, and fails unless the user is a cluster administrator.
func (t *Trash) admit(ctx context.Context, user auth.User) error {
	if err := t.Linearize(ctx); err != nil {
		return err
	}
	may := rights.Of(ctx, t.Authz, user)
	if !may("*", fsm.Key{Resource: "*.*"}) {
		return errNotAdmin
	}
	return nil
}

// erase succeeds for a tombstone too, so that a client can repeat a request whose response was lost.
func (t *Trash) erase(ctx context.Context, v fsm.View, uid types.UID) (any, error) {
	entry := trashed.Entry(v, uid)
	if entry == nil {
		return nil, trashed.ErrNotFound
	}
	if entry.DeletionTimestamp != nil {
		return struct{}{}, nil
	}
	return struct{}{}, t.remove(ctx, entry, true)
}
