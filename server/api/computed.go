package api

import (
	"context"
	"net/http"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
)

// Measure returns the objects of a Computed kind. An empty namespace or name matches all. Objects that cannot be
// computed are left out.
type Measure func(ctx context.Context, v fsm.View, namespace, name string) []fsm.Value

// computed serves gets and lists of Computed kinds, on any server.
type computed struct {
	measures map[schema.GroupVersionKind]Measure
	store    *storage.Store
	out      *responder
	timeout  requestTimeout
}

// serve answers a get or a list. fail and send ignore a failed write, because the client is gone.
func (m *computed) serve(w http.ResponseWriter, r *request) {
	ctx, cancel := context.WithTimeout(r.http.Context(), m.timeout.of(r.query))
	defer cancel()
	res, err := m.read(ctx, r)
	if err != nil {
		m.out.fail(w, r.http, err)
		return
	}
	m.out.send(w, r, res)
}

func (m *computed) read(ctx context.Context, r *request) (response, error) {
	measure := m.measures[r.kind.GVK]
	if measure == nil {
		return response{}, apierrors.NewServiceUnavailable("this server cannot compute " + r.resource().String())
	}
	o, err := listOptions(r.query)
	if err != nil {
		return response{}, err
	}
	var items []*fsm.Object
	// measure leaves out the objects that it cannot compute, so a get for one of them returns NotFound.
	for _, v := range measure(ctx, m.store.View(), r.info.Namespace, r.info.Name) {
		v.GetObjectKind().SetGroupVersionKind(r.kind.GVK)
		if r.info.Verb == "get" || selected(v, o) {
			items = append(items, &fsm.Object{Key: r.kind.Key(v.GetNamespace(), v.GetName()), Value: v})
		}
	}
	slices.SortFunc(items, compareObjects)
	switch {
	case r.info.Verb == "list":
		return response{code: http.StatusOK, list: &listing{items: items}}, nil
	case len(items) == 0:
		return response{}, apierrors.NewNotFound(r.resource(), r.info.Name)
	}
	return response{code: http.StatusOK, object: items[0]}, nil
}

func selected(v fsm.Value, o storage.ListOptions) bool {
	set := fields.Set{"metadata.name": v.GetName(), "metadata.namespace": v.GetNamespace()}
	return (o.LabelSelector == nil || o.LabelSelector.Matches(labels.Set(v.GetLabels()))) &&
		(o.FieldSelector == nil || o.FieldSelector.Matches(set))
}
