package kinds

import (
	"context"
	"slices"
	"strings"
	"sync"

	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
)

// CustomObjects is the prefix of all custom resources in the store. It is followed by the name of the CRD. No built-in
// kind has this prefix, so a kind that a later release adds is never mistaken for a custom one.
const CustomObjects = "custom:"

// PublicName returns the group resource that clients know for a name in the store.
func PublicName(stored string) string { return strings.TrimPrefix(stored, CustomObjects) }

// Custom holds the additional fields of a Kind that is a version of a custom resource. Its objects are CustomObjects. A
// stored object keeps the version in which it was written, even if the storage version changes later.
type Custom struct {
	// Storage is the version that writes are stored in. Versions are all versions by apiVersion, served or not.
	Storage  *Kind
	Versions map[string]*Kind
	Served   bool
	ListKind string
	// Deprecation is the warning for each request, if the version is deprecated.
	Deprecation string
	// ReplicasPath is the field that the scale subresource sets, or nil.
	ReplicasPath []string
	// Lifetime is canceled soon after the CRD changes or is deleted. Current reports such a change immediately.
	Lifetime context.Context
	Current  func() bool

	// Schema returns the version's schema, which is built at the first call.
	Schema func() (*structural.Structural, error)
	// Prune removes the fields that the schema does not have, and returns their paths.
	Prune func(*CustomObject) (unknown []string, err error)
	// Convert replaces each element with the object in this version. It does not change the objects.
	Convert func(context.Context, []*CustomObject) error

	// Derived holds what other packages compute from the kind, so that it is released with the kind.
	Derived sync.Map
}

// DefinitionKey returns the store key of a custom kind's CRD.
func (k *Kind) DefinitionKey() fsm.Key {
	return fsm.Key{Resource: Definitions, Name: k.GroupResource().String()}
}

// undefinedKind returns a placeholder kind that lets controllers delete custom objects whose CRD is gone.
func undefinedKind(stored string) *Kind {
	name := schema.ParseGroupResource(PublicName(stored))
	k := &Kind{GVK: schema.GroupVersionKind{Group: name.Group}, Resource: name.Resource, Namespaced: true,
		New: func() fsm.Value { return &CustomObject{} }}
	k.Custom = &Custom{Storage: k, Convert: func(context.Context, []*CustomObject) error { return nil }}
	return k
}

// Convert returns an object as clients of this kind's version see it. v is a stored object, or a custom object of
// any version. It may call a conversion webhook. The result may be v or share parts with it, so
// copy it before changing it.
func (k *Kind) Convert(ctx context.Context, v fsm.Value) (fsm.Value, error) {
	if o, ok := v.(*CustomObject); ok {
		one := []*CustomObject{o}
		// Convert replaces the element in place.
		if err := k.Custom.Convert(ctx, one); err != nil {
			return nil, err
		}
		return one[0], nil
	}
	if Compressed(v) {
		return WholeDefinition(v)
	}
	return k.ShownValue(v), nil
}

// ConvertAll converts stored objects to this kind's version, with as few webhook calls as possible. An object that needs
// no change is returned as it is, with its cached encoding. CRDs stay compressed.
func (k *Kind) ConvertAll(ctx context.Context, stored []*fsm.Object) ([]*fsm.Object, error) {
	out := slices.Clone(stored)
	if k.Custom == nil {
		for i, o := range stored {
			out[i] = k.Shown(o)
		}
		return out, nil
	}
	values := make([]*CustomObject, len(stored))
	for i, o := range stored {
		values[i] = o.Value.(*CustomObject)
	}
	if err := k.Custom.Convert(ctx, values); err != nil {
		return nil, err
	}
	for i, o := range stored {
		if o.Value != values[i] {
			out[i] = &fsm.Object{Key: o.Key, Revision: o.Revision, Value: values[i]}
		}
	}
	return out, nil
}

// ForStorage converts a custom object to the storage version. Encode converts all other objects itself.
func (k *Kind) ForStorage(ctx context.Context, v fsm.Value) (fsm.Value, error) {
	if k.Custom == nil || v == nil {
		return v, nil
	}
	return k.Custom.Storage.Convert(ctx, v)
}
