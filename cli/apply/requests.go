package apply

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	retryDelay = 250 * time.Millisecond
	// retryLimit is long enough for a leader election, or for a CRD to become established.
	retryLimit = 30 * time.Second
)

// retry calls try for as long as it asks to run again, up to retryLimit or until ctx is done. It returns the last error.
func retry(ctx context.Context, try func() (again bool, err error)) error {
	began := time.Now()
	for {
		again, err := try()
		if !again || time.Since(began) > retryLimit || !sleep.For(ctx, retryDelay) {
			return err
		}
	}
}

// Do sends a request that is safe to repeat. It tries again while the servers are busy or have no leader.
// It waits for unreachable servers only after a first answer, so a wrong address fails at once.
func (a *Applier) Do(ctx context.Context, r client.Request, out any) error {
	return a.persist(ctx, func() error { return a.api.Do(ctx, r, out) })
}

// persist repeats send as Do describes.
func (a *Applier) persist(ctx context.Context, send func() error) error {
	return retry(ctx, func() (bool, error) {
		err := send()
		if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
			return status.ErrStatus.Code == http.StatusTooManyRequests || apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err), err
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		serversHaveAnswered := len(a.resources) > 0
		return err != nil && !errors.Is(err, client.ErrLogin) && serversHaveAnswered, err
	})
}

// doAt sends the request to the object's path.
func (a *Applier) doAt(ctx context.Context, u *unstructured.Unstructured, request client.Request, out any) error {
	r, err := a.resource(ctx, u.GroupVersionKind())
	if err != nil {
		return err
	}
	request.Path = client.Path(r.GroupVersionResource, u.GetNamespace(), u.GetName(), "")
	return a.Do(ctx, request, out)
}

// Get returns the stored version of an object. It returns nil without an error if the object or its kind does not exist.
func (a *Applier) Get(ctx context.Context, u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	live := &unstructured.Unstructured{}
	if err := a.doAt(ctx, u, client.Request{Method: http.MethodGet}, live); err != nil {
		return nil, ignoreMissing(err)
	}
	return live, nil
}

// List returns the objects of a kind that match the label selector. A cluster-scoped kind ignores the namespaces.
// An unknown kind has no objects.
func (a *Applier) List(ctx context.Context, kind schema.GroupKind, selector string, namespaces ...string) (all []*unstructured.Unstructured, err error) {
	r, err := a.anyVersion(ctx, kind)
	if err != nil {
		return nil, ignoreMissing(err)
	}
	if !r.namespaced {
		namespaces = []string{""}
	}
	query := url.Values{"labelSelector": {selector}}.Encode()
	for _, namespace := range namespaces {
		var list unstructured.UnstructuredList
		if err := a.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(r.GroupVersionResource, namespace, "", ""), Query: query}, &list); err != nil {
			return nil, err
		}
		for i := range list.Items {
			all = append(all, &list.Items[i])
		}
	}
	return all, nil
}

// Delete deletes a stored object, and never a newer object of the same name. It is not an error if the object is gone,
// or has been replaced.
func (a *Applier) Delete(ctx context.Context, live *unstructured.Unstructured, policy metav1.DeletionPropagation) error {
	options := metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(live.GetUID())), PropagationPolicy: &policy}
	err := a.doAt(ctx, live, client.Request{Method: http.MethodDelete, Body: options, Idempotent: true}, nil)
	if apierrors.IsConflict(err) {
		now, getErr := a.Get(ctx, live)
		if getErr == nil && (now == nil || now.GetUID() != live.GetUID()) {
			return nil
		}
	}
	return ignoreMissing(err)
}

func ignoreMissing(err error) error {
	if apierrors.IsNotFound(err) || errors.Is(err, ErrUnknownKind) {
		return nil
	}
	return err
}
