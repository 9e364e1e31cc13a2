package dynamic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/managedfields"
	kjson "sigs.k8s.io/json"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/protected"
	"github.com/holt-project/holt/server/objects/writepath"
)

// A mutation has the limits of a client's patch. Package api sets the library's limit on growth by copies.
const (
	maxPatchOperations = 10_000
	maxObject          = 3 << 20 // bytes
)

var errTooDeep = fmt.Errorf("the mutation is nested more than %d levels deep", writepath.MaxNesting)

func decodePatch(data []byte) (jsonpatch.Patch, error) {
	if writepath.TooDeep(data) {
		return nil, errTooDeep
	}
	var operations []struct{} // empty elements count the operations without allocating them
	if err := json.Unmarshal(data, &operations); err != nil {
		return nil, err
	}
	if len(operations) > maxPatchOperations {
		return nil, fmt.Errorf("the patch has more than %d operations", maxPatchOperations)
	}
	return jsonpatch.DecodePatch(data)
}

// applyPatch returns the JSON of the patched object. It recovers, because the library panics on some patches with null.
func applyPatch(obj runtime.Object, patch jsonpatch.Patch) (data []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the patch cannot be applied: %v", p)
		}
	}()
	if data, err = json.Marshal(obj); err != nil {
		return nil, err
	}
	return patch.Apply(data)
}

// target is the object that mutations change.
func target(a *admission.Attributes) runtime.Object {
	if a.Body != nil {
		return a.Body
	}
	return a.Object
}

// trackChange runs f, and counts a change if f has changed the object.
func (t *attempt) trackChange(f func() error) error {
	before, err := json.Marshal(target(t.a))
	if err != nil {
		return err
	}
	if err := f(); err != nil {
		return err
	}
	// If this fails, after is nil and counts as a change. That only clears a cache and sets flags, and the error is
	// returned.
	after, err := json.Marshal(target(t.a))
	if !bytes.Equal(before, after) {
		t.changes++
		t.a.Mutated = true
		clear(t.versions)
	}
	return err
}

// replace makes data, the mutated JSON of v's object, the request's object. After an error the object is unchanged, unless
// trackChange has failed to encode the new one.
func (t *attempt) replace(ctx context.Context, v *version, data []byte, strict bool) error {
	a := t.a
	body, err := decodeBody(v, a.Subresource, data, strict)
	if err != nil {
		return err
	}
	if bodyKind(v.kind, a.Subresource) == v.kind.GVK {
		body, err = convert(ctx, body.(fsm.Value), v.kind, a.Kind)
		if err != nil {
			return err
		}
	}
	if a.Body == nil {
		body, err = prepare(ctx, a, body)
		if err != nil {
			return err
		}
	}
	return t.trackChange(func() error {
		reflect.ValueOf(target(a)).Elem().Set(reflect.ValueOf(body).Elem()) // the caller keeps its pointer
		if a.Body == nil {
			a.Name = a.Object.GetName()
		}
		return nil
	})
}

func decodeBody(v *version, subresource string, data []byte, strict bool) (runtime.Object, error) {
	if len(data) > maxObject {
		return nil, fmt.Errorf("the mutated object is larger than %d bytes", maxObject)
	}
	if writepath.TooDeep(data) {
		return nil, errTooDeep
	}
	var body runtime.Object = v.kind.New()
	if sub, ok := v.kind.Subresources[subresource]; ok {
		body = sub.New()
	}
	unknown, err := kjson.UnmarshalStrict(data, body)
	switch want := bodyKind(v.kind, subresource); {
	case err != nil:
		return nil, err
	case strict && len(unknown) > 0:
		return nil, runtime.NewStrictDecodingError(unknown)
	case body.GetObjectKind().GroupVersionKind() != want:
		return nil, fmt.Errorf("the mutated object is not a %s of %s", want.Kind, want.GroupVersion())
	}
	if custom, ok := body.(*kinds.CustomObject); ok {
		_, err = v.kind.Custom.Prune(custom)
	}
	return body, err
}

// prepare returns the object to store for a mutated body. It sets the defaults and the server's own fields again.
func prepare(ctx context.Context, a *admission.Attributes, body runtime.Object) (fsm.Value, error) {
	m := body.(metav1.Object)
	if m.GetNamespace() == "" || !a.Kind.Namespaced {
		m.SetNamespace(a.Namespace)
	}
	renamed := a.Old != nil && m.GetName() != a.Name
	if m.GetNamespace() != a.Namespace || renamed {
		return nil, errors.New("a mutation may not change the namespace, or rename an existing object")
	}
	if protected.Locked(a.Kind.Key(a.Namespace, m.GetName())) {
		return nil, fmt.Errorf("a mutation may not choose the name %q, which is reserved for the cluster's own objects", m.GetName())
	}
	if sub, ok := a.Kind.Subresources[a.Subresource]; ok {
		obj := a.Old.DeepCopyObject().(fsm.Value)
		if sub.Meta != nil {
			sub.Meta(obj, m)
		}
		if errs := sub.Update(obj, body); len(errs) > 0 {
			return nil, apierrors.NewInvalid(sub.GVK.GroupKind(), a.Name, errs)
		}
		obj.SetManagedFields(a.Object.GetManagedFields())
		return obj, nil
	}
	obj := body.(fsm.Value)
	// Invalid managedFields do not fail the write. The earlier ones are restored, and the client gets a warning.
	if obj.GetManagedFields() == nil { // a webhook's types, or the merge of a policy, have dropped them
		obj.SetManagedFields(a.Object.GetManagedFields())
	} else if err := managedfields.ValidateManagedFields(obj.GetManagedFields()); err != nil {
		obj.SetManagedFields(a.Object.GetManagedFields())
		a.Warn(".metadata.managedFields was in an invalid state after admission, and was restored")
	}
	if a.Old != nil {
		old, err := a.Kind.Convert(ctx, a.Old) // a control loop has the stored form
		if err != nil {
			return nil, err
		}
		return obj, writepath.BeforeUpdate(a.Kind, obj, old, nil)
	}
	writepath.BeforeCreate(a.Kind, obj, a.Object.GetUID(), a.Object.GetCreationTimestamp().Time, nil)
	return obj, nil
}
