package api

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion/scheme"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/api/storage"
	"github.com/holt-project/holt/server/objects/protected"
)

// scope returns the objects that a request for a collection is about. Protected objects are silently left out, so
// that add-ons can list and watch all Secrets.
func (r *request) scope() storage.Scope {
	key := r.key()
	scope := storage.Scope{Kind: r.kind, Namespace: key.Namespace}
	switch {
	case r.user.Trusted:
	case r.info.write():
		scope.Omit = protected.Locked
	case protected.MayHide(key.Resource, key.Namespace):
		scope.Omit = protected.Hidden
	}
	return scope
}

// selectName narrows a watch to the object that its path names, if any, because it was authorized only for that object.
func selectName(o *storage.ListOptions, object string) {
	if object == "" {
		return
	}
	name := fields.OneTermEqualSelector("metadata.name", object)
	if o.FieldSelector != nil {
		name = fields.AndSelectors(name, o.FieldSelector)
	}
	o.FieldSelector = name
}

// listOptions reads the parameters of a list, watch or deletecollection as Kubernetes does.
func listOptions(q url.Values) (storage.ListOptions, error) {
	var o storage.ListOptions
	if err := scheme.ParameterCodec.DecodeParameters(q, metav1.SchemeGroupVersion, &o); err != nil {
		return o, apierrors.NewBadRequest(err.Error())
	}
	return o, nil
}

// list returns the matching objects, all at the same revision.
func (rd *reader) list(ctx context.Context, r *request) (response, error) {
	o, err := listOptions(r.query)
	if err != nil {
		return response{}, err
	}
	page, err := rd.store.List(ctx, r.scope(), o)
	if err != nil {
		return response{}, err
	}
	if err := refreshKind(rd.kinds, r); err != nil {
		return response{}, err
	}
	return response{code: http.StatusOK, list: &listing{meta: listMeta(page), items: page.Objects}}, nil
}

func listMeta(p storage.Page) metav1.ListMeta {
	return metav1.ListMeta{
		ResourceVersion: strconv.FormatUint(p.Revision, 10), Continue: p.Continue, RemainingItemCount: p.Remaining,
	}
}

// compareObjects compares objects by namespace and name, which is the order of lists.
func compareObjects(a, b *fsm.Object) int {
	return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
}
