package registry

import (
	"context"
	"errors"
	"net/http"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/auth/rights"
	"github.com/holt-project/holt/server/objects/trashed"
	"github.com/holt-project/holt/server/transport/admin"
)

// Restorer serves holtapi.PathRestoreImages.
type Restorer struct {
	*Registry
	// WithPoint passes the objects of the recovery point that a request names to respond. If the user may not see that point, or it
	// cannot be read, WithPoint responds itself.
	WithPoint func(w http.ResponseWriter, r *http.Request, user auth.User, respond func(holtapi.SavedNamespace))
	// Backup returns nil if the cluster has no location.
	Backup func(context.Context) BackupReader
}

// Serve answers a request of an authenticated user.
func (s Restorer) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	c, err := s.admitRestore(r, user)
	if err != nil {
		respondToRestore(w, err)
		return
	}
	restore := func(saved holtapi.SavedNamespace) {
		job := restoration{Registry: s.Registry, call: c, from: string(saved.Namespace.UID), backup: s.Backup(r.Context()),
			manifests: map[string]images.ManifestSpec{}, results: map[string]error{}}
		respondToRestore(w, job.restore(r.Context(), saved))
	}
	query := r.URL.Query()
	if query.Get(holtapi.ParamPoint) != "" {
		s.WithPoint(w, r, user, restore)
		return
	}
	saved, err := trashed.Objects(c.view, types.UID(query.Get(holtapi.ParamUID)))
	if errors.Is(err, trashed.ErrNotFound) {
		err = newError(http.StatusNotFound, "NAME_UNKNOWN", "%v: see holt namespace trash", err)
	}
	if err != nil {
		respondToRestore(w, err)
		return
	}
	restore(saved)
}

// admitRestore authorizes a request, and returns the call with which it pushes to the target namespace.
func (s Restorer) admitRestore(r *http.Request, user auth.User) (*call, error) {
	query := r.URL.Query()
	into := query.Get(holtapi.ParamInto)
	isFromPoint := query.Get(holtapi.ParamPoint) != ""
	if into == "" || !isFromPoint && query.Get(holtapi.ParamUID) == "" {
		return nil, newError(http.StatusBadRequest, "UNSUPPORTED", "the request needs the parameter into, and either point or uid")
	}
	c := &call{Request: r, user: user, target: target{route: route{verb: "create"}, ref: images.Reference{Namespace: into}}}
	if err := s.admit(r.Context(), c); err != nil {
		return nil, err
	}
	may := rights.Of(r.Context(), s.Authz, user)
	staysInNamespace := isFromPoint && into == query.Get(holtapi.ParamNamespace)
	if !staysInNamespace && !may("*", fsm.Key{Resource: "*.*"}) {
		return nil, newError(http.StatusForbidden, "DENIED", "only a cluster administrator may restore images from the trash, or into another namespace")
	}
	return c, nil
}

// respondToRestore uses the format of the API. It never responds with 503, which would promise that nothing has changed.
func respondToRestore(w http.ResponseWriter, err error) {
	if err == nil {
		admin.WriteJSON(w, http.StatusOK, struct{}{})
		return
	}
	status := asOCIError(err).status
	if status == http.StatusServiceUnavailable {
		status = http.StatusInternalServerError
	}
	admin.WriteStatus(w, status, err.Error())
}
