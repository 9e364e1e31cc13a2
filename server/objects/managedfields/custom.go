package managedfields

import (
	"context"
	"fmt"
	"sync"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"
	"sigs.k8s.io/structured-merge-diff/v6/typed"

	"github.com/holt-project/holt/server/kinds"
)

// derived returns a value that is computed once for a custom kind, and released with it.
func derived[T any](k *kinds.Kind, key any, compute func() (T, error)) (T, error) {
	once, ok := k.Custom.Derived.Load(key)
	if !ok {
		once, _ = k.Custom.Derived.LoadOrStore(key, sync.OnceValues(compute))
	}
	return once.(func() (T, error))()
}

// typeKey is the key of a custom kind's type among its derived values.
type typeKey struct{}

// TypeConverter returns the converter for objects of a kind, built-in or custom. It also takes unstructured objects.
func (t *Tracker) TypeConverter(k *kinds.Kind) (managedfields.TypeConverter, error) {
	all, err := builtinTypes()
	if k.Custom == nil {
		return all, err
	}
	return customTypes{all, k.Custom.Versions}, err
}

func (t *Tracker) customManager(k *kinds.Kind, subresource string) (*managedfields.FieldManager, error) {
	return derived(k, part{k.GVK, subresource}, func() (*managedfields.FieldManager, error) {
		converter, err := t.TypeConverter(k)
		if err != nil {
			return nil, err
		}
		ignore := map[fieldpath.APIVersion]fieldpath.Filter{}
		for apiVersion, version := range k.Custom.Versions {
			if filter := unsettable(version, subresource); filter != nil {
				ignore[fieldpath.APIVersion(apiVersion)] = filter
			}
		}
		v := customVersions{oneVersion{k.GVK, func() runtime.Object { return k.New() }}, k.Custom.Versions}
		return managedfields.NewDefaultCRDFieldManager(converter, v, v, v, k.GVK, k.GVK.GroupVersion(), subresource, ignore)
	})
}

// updateCustom is Update in the object's own version. If the content is unchanged, only the metadata is compared. So a
// controller that removes a finalizer never waits for a conversion webhook.
func (t *Tracker) updateCustom(k *kinds.Kind, subresource string, live, obj *kinds.CustomObject, manager string) {
	k = k.Custom.Versions[obj.APIVersion]
	switch {
	case k == nil: // the CRD or the version is gone
	case obj.Edited() || !obj.SameContent(live):
		t.update(k, subresource, live, obj, manager)
	default:
		meta := withoutContent(obj)
		t.update(k, subresource, withoutContent(live), meta, manager)
		obj.ManagedFields = meta.ManagedFields
	}
}

func withoutContent(o *kinds.CustomObject) *kinds.CustomObject {
	return &kinds.CustomObject{TypeMeta: o.TypeMeta, ObjectMeta: o.ObjectMeta}
}

// customTypes is the type converter for all versions of one custom resource.
type customTypes struct {
	types
	versions map[string]*kinds.Kind
}

// ObjectToTyped implements managedfields.TypeConverter.
func (c customTypes) ObjectToTyped(obj runtime.Object, opts ...typed.ValidationOptions) (*typed.TypedValue, error) {
	gvk := obj.GetObjectKind().GroupVersionKind()
	k := c.versions[gvk.GroupVersion().String()]
	if k == nil || k.GVK != gvk {
		return c.types.ObjectToTyped(obj, opts...)
	}
	parseable, err := derived(k, typeKey{}, func() (typed.ParseableType, error) {
		s, err := k.Custom.Schema()
		if err != nil {
			return typed.ParseableType{}, err
		}
		return c.resourceType(s), nil
	})
	if err != nil {
		return nil, err
	}
	switch obj := obj.(type) {
	case *kinds.CustomObject:
		return parseable.FromUnstructured(obj.Map(), opts...)
	case runtime.Unstructured:
		return parseable.FromUnstructured(obj.UnstructuredContent(), opts...)
	}
	return nil, fmt.Errorf("%T is not a custom object", obj)
}

// customVersions converts between the versions of a custom resource, so managers conflict across versions.
type customVersions struct {
	oneVersion
	versions map[string]*kinds.Kind
}

// ConvertToVersion implements runtime.ObjectConvertor.
func (v customVersions) ConvertToVersion(in runtime.Object, target runtime.GroupVersioner) (runtime.Object, error) {
	gv, _ := target.(schema.GroupVersion)
	apiVersion := gv.String()
	k := v.versions[apiVersion]
	if k == nil {
		return nil, v.unknown(gv)
	}
	o, ok := in.(*kinds.CustomObject)
	if !ok {
		o = &kinds.CustomObject{}
		if _, err := o.SetMap(in.(runtime.Unstructured).UnstructuredContent()); err != nil {
			return nil, err
		}
	}
	switch {
	case o.APIVersion == apiVersion:
		return o, nil
	case len(o.Content()) == 0:
		o = withoutContent(o)
		o.APIVersion = apiVersion
		return o, nil
	}
	return k.Convert(context.Background(), o) // the library passes no context, and the webhook's call has its own limit
}
