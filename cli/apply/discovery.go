package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/client"
)

// ErrUnknownKind means that the cluster does not serve a kind.
var ErrUnknownKind = errors.New("the cluster does not know the kind")

type resource struct {
	schema.GroupVersionResource
	namespaced bool
}

// resource looks up the resource of a kind. It does not cache misses, because a CRD may add a kind at any time.
func (a *Applier) resource(ctx context.Context, kind schema.GroupVersionKind) (resource, error) {
	if _, ok := a.known(kind); !ok {
		_, err, _ := a.discoveries.Do(kind.GroupVersion().String(), func() (any, error) { return nil, a.discover(ctx, kind.GroupVersion()) })
		// NotFound means that the cluster lacks the whole group version, which is reported as ErrUnknownKind below.
		if err != nil && !apierrors.IsNotFound(err) {
			return resource{}, err
		}
	}
	r, ok := a.known(kind)
	if !ok {
		return r, fmt.Errorf("%w %q in %q: correct kind and apiVersion, or add the CustomResourceDefinition", ErrUnknownKind, kind.Kind, kind.GroupVersion())
	}
	return r, nil
}

func (a *Applier) known(kind schema.GroupVersionKind) (resource, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r, ok := a.resources[kind]
	return r, ok
}

func (a *Applier) discover(ctx context.Context, version schema.GroupVersion) error {
	root := "/api/"
	if version.Group != "" {
		root = "/apis/" + url.PathEscape(version.Group) + "/"
	}
	var list metav1.APIResourceList
	err := a.Do(ctx, client.Request{Method: http.MethodGet, Path: root + url.PathEscape(version.Version)}, &list)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range list.APIResources {
		if !strings.Contains(r.Name, "/") {
			a.resources[version.WithKind(r.Kind)] = resource{version.WithResource(r.Name), r.Namespaced}
		}
	}
	return nil
}

// anyVersion finds a kind in the first version of its group that has it.
func (a *Applier) anyVersion(ctx context.Context, kind schema.GroupKind) (resource, error) {
	r, err := a.resource(ctx, kind.WithVersion("v1"))
	if kind.Group == "" || !errors.Is(err, ErrUnknownKind) {
		return r, err
	}
	// If the group does not exist, it has no versions to try, and the ErrUnknownKind from above is returned.
	var group metav1.APIGroup
	if err := a.Do(ctx, client.Request{Method: http.MethodGet, Path: "/apis/" + url.PathEscape(kind.Group)}, &group); err != nil && !apierrors.IsNotFound(err) {
		return r, err
	}
	for i := 0; i < len(group.Versions) && errors.Is(err, ErrUnknownKind); i++ {
		r, err = a.resource(ctx, kind.WithVersion(group.Versions[i].Version))
	}
	return r, err
}

// SetNamespaces sets the namespace of the namespaced objects that have none, and clears it on cluster-scoped objects.
// It fails if an object's kind is neither known to the cluster nor defined by a CRD among the objects.
func (a *Applier) SetNamespaces(ctx context.Context, objects []*unstructured.Unstructured, namespace string) error {
	scopes := map[schema.GroupKind]bool{}
	for _, u := range objects {
		if kind, namespaced, ok := defines(u); ok {
			scopes[kind] = namespaced
		}
	}
	for _, u := range objects {
		namespaced, defined := scopes[u.GroupVersionKind().GroupKind()]
		if !defined {
			r, err := a.resource(ctx, u.GroupVersionKind())
			if err != nil {
				return fmt.Errorf("%s: %w", Name(u), err)
			}
			namespaced = r.namespaced
		}
		if namespaced {
			u.SetNamespace(cmp.Or(u.GetNamespace(), namespace))
		} else {
			u.SetNamespace("")
		}
	}
	return nil
}

// defines returns the kind that a CustomResourceDefinition adds.
func defines(u *unstructured.Unstructured) (kind schema.GroupKind, namespaced, ok bool) {
	// A field that is missing or is not a string counts as empty.
	kind.Group, _, _ = unstructured.NestedString(u.Object, "spec", "group")
	kind.Kind, _, _ = unstructured.NestedString(u.Object, "spec", "names", "kind")
	scope, _, _ := unstructured.NestedString(u.Object, "spec", "scope")
	return kind, scope == "Namespaced", u.GroupVersionKind().GroupKind() == Definition
}
