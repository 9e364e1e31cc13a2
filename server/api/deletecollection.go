package api

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
)

// collectionWorkers is how many objects are deleted concurrently. Concurrent proposals share one log entry.
const collectionWorkers = 32

// deleteCollection deletes every object that the selectors match, and responds with the list of them. It skips an object
// that another client has deleted or replaced. Any other error cancels the remaining deletions, but does not undo the
// finished ones.
func (wr *writer) deleteCollection(ctx context.Context, r *request) (response, error) {
	opts, dry, err := r.deleteOptions()
	if err != nil {
		return response{}, err
	}
	r.caller.deletion = opts
	o, err := listOptions(r.query)
	if err != nil {
		return response{}, err
	}
	// A script that leaves a namespace's name empty by mistake would otherwise delete everything in the cluster.
	hasSelector := r.query.Get("labelSelector") != "" || r.query.Get("fieldSelector") != ""
	if r.kind.GVK == corev1.SchemeGroupVersion.WithKind("Namespace") && !hasSelector {
		return response{}, statusError(http.StatusMethodNotAllowed, metav1.StatusReasonMethodNotAllowed,
			"namespaces cannot all be deleted at once; specify a name or a selector")
	}
	page, err := wr.store.List(ctx, r.scope(), o)
	if err != nil {
		return response{}, err
	}
	l := &listing{meta: listMeta(page)}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(collectionWorkers)
	var mu sync.Mutex // guards the list of items
	for _, o := range page.Objects {
		g.Go(func() error {
			done, err := wr.deleteOne(gctx, r, o.Key, withUIDPrecondition(opts, o), dry)
			if err != nil {
				return ignoreGone(err)
			}
			mu.Lock()
			defer mu.Unlock()
			l.items = append(l.items, done.object)
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return response{}, err
	}
	slices.SortFunc(l.items, compareObjects)
	return response{code: http.StatusOK, list: l}, nil
}

// withUIDPrecondition returns the options with a precondition on o's UID, so that a new object with the same name is not
// deleted.
func withUIDPrecondition(opts *metav1.DeleteOptions, o *fsm.Object) *metav1.DeleteOptions {
	own := opts.DeepCopy()
	if own.Preconditions == nil {
		own.Preconditions = &metav1.Preconditions{}
	}
	if own.Preconditions.UID == nil {
		uid := o.Value.GetUID()
		own.Preconditions.UID = &uid
	}
	return own
}

// ignoreGone ignores the errors that mean that another client deleted or replaced the object first.
func ignoreGone(err error) error {
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	return err
}
