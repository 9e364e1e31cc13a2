package registry

import (
	"context"
	"errors"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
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
	// Point returns the objects of a namespace's recovery point. It fails unless the user may see that point.
	Point func(ctx context.Context, user auth.User, namespace, id string) (holtapi.SavedNamespace, error)
	// Backup returns nil if the cluster has no location.
	Backup func(context.Context) BackupReader
}

// Serve answers a request of an authenticated user.
func (s Restorer) Serve(w http.ResponseWriter, r *http.Request, user auth.User) {
	err := s.serve(r, user)
	if err == nil {
		admin.WriteJSON(w, http.StatusOK, struct{}{})
		return
	}
	// The response is never 503, which would promise that nothing has changed.
	status := asOCIError(err).status
	if known, ok := errors.AsType[*apierrors.StatusError](err); ok {
		status = int(known.Status().Code)
	}
	if status == http.StatusServiceUnavailable {
		status = http.StatusInternalServerError
	}
	admin.WriteStatus(w, status, err.Error())
}

func (s Restorer) serve(r *http.Request, user auth.User) error {
	ctx := r.Context()
	query := r.URL.Query()
	namespace := query.Get(holtapi.ParamNamespace)
	into := query.Get(holtapi.ParamInto)
	point := query.Get(holtapi.ParamPoint)
	uid := types.UID(query.Get(holtapi.ParamUID))
	if into == "" || point == "" && uid == "" {
		return newError(http.StatusBadRequest, "UNSUPPORTED", "the request needs the parameter into, and either point or uid")
	}
	c := &call{Request: r, user: user, target: target{ref: images.Reference{Namespace: into}}}
	c.verb = "create"
	if err := s.admit(ctx, c); err != nil {
		return err
	}
	may := rights.Of(ctx, s.Authz, user)
	staysInNamespace := point != "" && into == namespace
	if !staysInNamespace && !may("*", fsm.Key{Resource: "*.*"}) {
		return newError(http.StatusForbidden, "DENIED", "only a cluster administrator may restore images from the trash, or into another namespace")
	}

	var saved holtapi.SavedNamespace
	var err error
	if point != "" && s.Point == nil {
		return newError(http.StatusNotFound, "NAME_UNKNOWN", "this server has no recovery points")
	}
	if point != "" {
		saved, err = s.Point(ctx, user, namespace, point)
	} else {
		saved, err = trashed.Objects(c.view, uid)
	}
	if errors.Is(err, trashed.ErrNotFound) {
		return newError(http.StatusNotFound, "NAME_UNKNOWN", "%v: see holt namespace trash", err)
	}
	if err != nil {
		return err
	}
	job := restoration{Registry: s.Registry, call: c, from: string(saved.Namespace.UID), backup: s.Backup(ctx),
		manifests: map[string]images.ManifestSpec{}, results: map[string]error{}}
	return job.restore(ctx, saved)
}
