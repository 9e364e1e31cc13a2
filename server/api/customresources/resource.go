package customresources

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"

	"k8s.io/apiextensions-apiserver/pkg/apihelpers"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	apiversion "k8s.io/apimachinery/pkg/version"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// resource is one revision of a CRD's spec.
type resource struct {
	// definition is the newest stored object with that spec, so older ones are not kept in memory.
	definition atomic.Pointer[apiextensionsv1.CustomResourceDefinition]
	kinds      []*kinds.Kind
	versions   map[string]*version // by apiVersion
	webhook    *webhook            // nil for the strategy None
	end        context.CancelFunc
}

// version is one version of a resource.
type version struct {
	id         uint64
	resource   *resource
	apiVersion string
	hasStatus  bool
	scale      *scalePaths // nil without the subresource
	schema     func() (*structural.Structural, error)
	validator  func() (*validator, error)
}

// versionIDs numbers the versions. Objects cache the number, because a pointer would keep an outdated schema in memory.
var versionIDs atomic.Uint64

func established(d *apiextensionsv1.CustomResourceDefinition) bool {
	return apihelpers.IsCRDConditionTrue(d, apiextensionsv1.Established)
}

// adopt reports whether d defines the same kinds, and keeps it if so.
func (r *resource) adopt(d *apiextensionsv1.CustomResourceDefinition) bool {
	old := r.definition.Load()
	if old != d && !sameKinds(old, d) {
		return false
	}
	r.definition.Store(d)
	return true
}

func sameKinds(a, b *apiextensionsv1.CustomResourceDefinition) bool {
	return a.UID == b.UID &&
		established(a) == established(b) &&
		reflect.DeepEqual(&a.Spec, &b.Spec) &&
		reflect.DeepEqual(&a.Status.AcceptedNames, &b.Status.AcceptedNames)
}

func newResource(d *apiextensionsv1.CustomResourceDefinition, c *Catalog) *resource {
	lifetime, end := context.WithCancel(context.Background())
	r := &resource{versions: map[string]*version{}, webhook: newWebhook(d.Spec.Conversion, c.clients), end: end}
	r.definition.Store(d)
	byVersion := map[string]*kinds.Kind{}
	var storage *kinds.Kind
	for i := range d.Spec.Versions {
		spec := &d.Spec.Versions[i]
		v := &version{
			id: versionIDs.Add(1), resource: r, apiVersion: d.Spec.Group + "/" + spec.Name,
			schema: sync.OnceValues(func() (*structural.Structural, error) { return r.structural(i) }),
		}
		v.validator = sync.OnceValues(func() (*validator, error) { return newValidator(v, i) })
		k := v.kind(d, spec)
		r.versions[v.apiVersion] = v
		byVersion[v.apiVersion] = k
		r.kinds = append(r.kinds, k)
		if spec.Storage || storage == nil {
			storage = k
		}
	}
	current := func() bool {
		c.Kinds() // cancels the lifetime if the CRD has changed
		return lifetime.Err() == nil
	}
	for _, k := range r.kinds {
		k.Custom.Storage = storage
		k.Custom.Versions = byVersion
		k.Custom.Lifetime = lifetime
		k.Custom.Current = current
	}
	return r
}

func (v *version) kind(d *apiextensionsv1.CustomResourceDefinition, spec *apiextensionsv1.CustomResourceDefinitionVersion) *kinds.Kind {
	names := d.Status.AcceptedNames
	k := &kinds.Kind{
		GVK:      schema.GroupVersionKind{Group: d.Spec.Group, Version: spec.Name, Kind: d.Spec.Names.Kind},
		Resource: d.Spec.Names.Plural, Singular: names.Singular, ShortNames: names.ShortNames, Categories: names.Categories,
		Namespaced:              d.Spec.Scope == apiextensionsv1.NamespaceScoped,
		RequiresResourceVersion: true,
		New:                     func() fsm.Value { return &kinds.CustomObject{} },
		NewList:                 func() runtime.Object { return &unstructured.UnstructuredList{} },
		Default:                 v.setDefaults,
		Prepare:                 v.prepare,
		ValidateCreate:          func(obj fsm.Value) field.ErrorList { return v.validate(obj, nil, false) },
		ValidateUpdate:          func(obj, old fsm.Value) field.ErrorList { return v.validate(obj, old, false) },
		Subresources:            map[string]kinds.Subresource{},
		Fields:                  selectableFields(spec.SelectableFields),
		Custom: &kinds.Custom{
			Served: spec.Served && established(d), ListKind: names.ListKind, Deprecation: deprecation(d, spec),
			Schema: v.schema, Prune: v.prune, Convert: v.convert,
		},
	}
	k.Columns, k.Row = table(spec.AdditionalPrinterColumns)
	subresources := ptr.Deref(spec.Subresources, apiextensionsv1.CustomResourceSubresources{})
	if subresources.Status != nil {
		v.hasStatus = true
		k.Subresources["status"] = v.statusSubresource(k.GVK)
	}
	if s := subresources.Scale; s != nil {
		v.scale = &scalePaths{
			spec:     splitPath(s.SpecReplicasPath),
			status:   splitPath(s.StatusReplicasPath),
			selector: splitPath(ptr.Deref(s.LabelSelectorPath, "")),
		}
		k.Subresources["scale"] = v.scaleSubresource()
		k.Custom.ReplicasPath = v.scale.spec
	}
	return k
}

// of returns the version that an object is in. Controllers pass stored objects of any version to the storage kind.
func (v *version) of(o *kinds.CustomObject) *version {
	return cmp.Or(v.resource.versions[o.APIVersion], v)
}

// deprecation returns the warning for a deprecated version, or "". The default text recommends the newest served version
// that is not deprecated, if that one is newer.
func deprecation(d *apiextensionsv1.CustomResourceDefinition, spec *apiextensionsv1.CustomResourceDefinitionVersion) string {
	if !spec.Deprecated || spec.DeprecationWarning != nil {
		return ptr.Deref(spec.DeprecationWarning, "")
	}
	best := spec.Name
	for _, other := range d.Spec.Versions {
		if other.Served && !other.Deprecated && apiversion.CompareKubeAwareVersionStrings(other.Name, best) > 0 {
			best = other.Name
		}
	}
	text := fmt.Sprintf("%s/%s %s is deprecated", d.Spec.Group, spec.Name, d.Spec.Names.Kind)
	if best != spec.Name {
		text += fmt.Sprintf("; use %s/%s %s", d.Spec.Group, best, d.Spec.Names.Kind)
	}
	return text
}
