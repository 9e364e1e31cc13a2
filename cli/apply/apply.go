package apply

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"

	"golang.org/x/sync/singleflight"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/csaupgrade"

	"github.com/holt-project/holt/internal/client"
)

// Applier writes objects as one field manager.
type Applier struct {
	// Adopt names field managers whose updates count as earlier applies. An apply therefore removes their fields, unless
	// it sets them too.
	Adopt []string

	api         *client.Client
	manager     string
	discoveries singleflight.Group

	mu        sync.Mutex
	resources map[schema.GroupVersionKind]resource
	defined   map[schema.GroupKind]bool
}

// New returns an Applier that writes under the name of the field manager.
func New(api *client.Client, manager string) *Applier {
	return &Applier{api: api, manager: manager, resources: map[schema.GroupVersionKind]resource{}, defined: map[schema.GroupKind]bool{}}
}

// All applies the objects in the order of Sorted, and prints a line for each. It stops at the first error.
// Objects that do not specify a namespace get the given one.
// After an error, the earlier objects stay applied. A line that cannot be printed is ignored.
func (a *Applier) All(ctx context.Context, objects []*unstructured.Unstructured, namespace string, out io.Writer) error {
	if err := a.SetNamespaces(ctx, objects, namespace); err != nil {
		return err
	}
	for _, u := range Sorted(objects) {
		if err := a.Apply(ctx, u); err != nil {
			return err
		}
		fmt.Fprintln(out, Name(u), "applied")
	}
	return nil
}

// Apply creates or changes one object, which has passed SetNamespaces.
func (a *Applier) Apply(ctx context.Context, u *unstructured.Unstructured) error {
	return a.apply(ctx, u, nil)
}

// Store is like Apply, and returns the object as the server has stored it.
func (a *Applier) Store(ctx context.Context, u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	stored := &unstructured.Unstructured{}
	err := a.apply(ctx, u, stored)
	return stored, err
}

func (a *Applier) apply(ctx context.Context, u *unstructured.Unstructured, out any) error {
	a.mu.Lock()
	newKind := a.defined[u.GroupVersionKind().GroupKind()]
	a.mu.Unlock()
	// Two errors are retried here: a conflict during adoption, and an unknown kind whose CRD was just applied and may not
	// be served yet. Any other error is final.
	err := retry(ctx, func() (bool, error) {
		if err := a.adopt(ctx, u); err != nil {
			return apierrors.IsConflict(err), err
		}
		err := a.patch(ctx, u, out)
		return newKind && errors.Is(err, ErrUnknownKind), err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", Name(u), err)
	}
	if kind, _, ok := defines(u); ok {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.defined[kind] = true
	}
	return nil
}

// DryRun returns what Store would, and changes nothing. It adopts no fields.
func (a *Applier) DryRun(ctx context.Context, u *unstructured.Unstructured) (*unstructured.Unstructured, error) {
	result := &unstructured.Unstructured{}
	err := a.patch(ctx, u, result, metav1.DryRunAll)
	return result, err
}

func (a *Applier) patch(ctx context.Context, u *unstructured.Unstructured, out any, dryRun ...string) error {
	query := url.Values{"fieldManager": {a.manager}, "force": {"true"}, "fieldValidation": {metav1.FieldValidationStrict}, "dryRun": dryRun}
	request := client.Request{Method: http.MethodPatch, Query: query.Encode(), ContentType: string(types.ApplyYAMLPatchType), Body: u,
		Idempotent: true}
	return a.doAt(ctx, u, request, out)
}

// Merge sends a JSON merge patch in the name of another field manager, so that later applies leave its fields alone. It returns
// the stored object.
func (a *Applier) Merge(ctx context.Context, u *unstructured.Unstructured, manager string, patch map[string]any) (*unstructured.Unstructured, error) {
	request := client.Request{Method: http.MethodPatch, Query: url.Values{"fieldManager": {manager}}.Encode(),
		ContentType: string(types.MergePatchType), Body: patch, Idempotent: true}
	stored := &unstructured.Unstructured{}
	if err := a.doAt(ctx, u, request, stored); err != nil {
		return nil, fmt.Errorf("%s: %w", Name(u), err)
	}
	return stored, nil
}

func (a *Applier) adopt(ctx context.Context, u *unstructured.Unstructured) error {
	if len(a.Adopt) == 0 {
		return nil
	}
	live, err := a.Get(ctx, u)
	if err != nil {
		return err
	}
	if live == nil {
		return nil // there is no object to adopt
	}
	patch, err := csaupgrade.UpgradeManagedFieldsPatch(live, sets.New(a.Adopt...), a.manager)
	if err != nil {
		return err
	}
	if patch == nil {
		return nil // no field needs a new manager
	}
	return a.doAt(ctx, u, client.Request{Method: http.MethodPatch, ContentType: string(types.JSONPatchType), Body: patch}, nil)
}
