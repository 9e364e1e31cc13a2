package kinds

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/limits"
)

// ByOwner is the shared index of objects by the UIDs of their owners.
const ByOwner = "owner"

// ByOwnerKind is the shared index of objects by the group kinds of their owners, for groups that can be custom.
const ByOwnerKind = "ownerKind"

// Registry is the set of kinds that a server knows. A look-up tries the built-in kinds first, then the custom ones.
type Registry struct {
	kinds       []*Kind // the stored kinds
	served      []*Kind // the stored kinds, their other versions, and review and computed kinds
	byResource  map[schema.GroupVersionResource]*Kind
	byKind      map[schema.GroupVersionKind]*Kind
	byStore     map[string]*Kind
	byType      map[reflect.Type]*Kind
	byGroupKind map[schema.GroupKind]*Kind
	custom      func() *Registry // nil without custom kinds
}

// NewRegistry returns a registry of the kinds. It panics on a duplicate, which is a programming error.
func NewRegistry(all ...*Kind) *Registry {
	r := &Registry{
		byResource:  map[schema.GroupVersionResource]*Kind{},
		byKind:      map[schema.GroupVersionKind]*Kind{},
		byStore:     map[string]*Kind{},
		byType:      map[reflect.Type]*Kind{},
		byGroupKind: map[schema.GroupKind]*Kind{},
	}
	for _, k := range all {
		storeNameTaken := k.Version == nil && r.byStore[k.StoredAs()] != nil
		if r.byKind[k.GVK] != nil || storeNameTaken {
			panic(fmt.Sprintf("kinds: %s is registered twice", k.GVK))
		}
		r.byResource[k.GVR()] = k
		r.byKind[k.GVK] = k
		r.byType[reflect.TypeOf(k.New())] = k
		r.served = append(r.served, k)
		if k.Version == nil && !k.ReviewOnly && !k.Computed {
			r.byStore[k.StoredAs()] = k
			r.byGroupKind[k.GVK.GroupKind()] = k
			r.kinds = append(r.kinds, k)
		}
	}
	slices.SortStableFunc(r.kinds, byName)
	slices.SortStableFunc(r.served, byName)
	return r
}

// NewCustomRegistry makes a registry of all versions of custom resources. Only ByStore finds a resource that is not served.
func NewCustomRegistry(all []*Kind) *Registry {
	r := NewRegistry()
	for _, k := range all {
		if k.Custom.Served {
			r.byResource[k.GVR()] = k
			r.byKind[k.GVK] = k
			r.byGroupKind[k.GVK.GroupKind()] = k.Stored()
			r.served = append(r.served, k)
		}
		if k == k.Stored() {
			r.byStore[k.StoredAs()] = k
			r.kinds = append(r.kinds, k)
		}
	}
	return r
}

// Extend sets the source of the current custom kinds. Call it before the registry is shared.
func (r *Registry) Extend(custom func() *Registry) { r.custom = custom }

var noKinds = &Registry{}

// Custom returns the current custom kinds.
func (r *Registry) Custom() *Registry {
	if r.custom == nil {
		return noKinds
	}
	return r.custom()
}

// Versions returns the served versions of a kind's resource, built-in or custom.
func (r *Registry) Versions(k *Kind) []*Kind {
	if k.Custom == nil {
		return slices.DeleteFunc(slices.Clone(r.served), func(other *Kind) bool { return other.Stored() != k.Stored() })
	}
	var served []*Kind
	for _, name := range sortedKeys(k.Custom.Versions) {
		if version := k.Custom.Versions[name]; version.Custom.Served {
			served = append(served, version)
		}
	}
	return served
}

// byName orders kinds by group and resource. The versions of a kind compare equal, so a stable sort keeps their order of
// registration.
func byName(a, b *Kind) int {
	return cmp.Or(strings.Compare(a.GVK.Group, b.GVK.Group), strings.Compare(a.Resource, b.Resource))
}

// All returns the kinds that are stored, ordered by group and resource. The slice must not be changed.
// Like Served, it leaves out the kinds of Custom.
func (r *Registry) All() []*Kind { return r.kinds }

// Served returns all versions of all built-in kinds, including review and computed kinds, in the same order as All. The
// preferred version of each kind comes first. The slice must not be changed.
func (r *Registry) Served() []*Kind { return r.served }

// ByResource finds a kind by its place in URLs, or returns nil.
func (r *Registry) ByResource(gvr schema.GroupVersionResource) *Kind {
	if k := r.byResource[gvr]; k != nil || gvr.Group == "" {
		return k
	}
	return r.Custom().byResource[gvr]
}

// ByKind finds a kind by its type on the wire, or returns nil.
func (r *Registry) ByKind(gvk schema.GroupVersionKind) *Kind {
	if k := r.byKind[gvk]; k != nil {
		return k
	}
	return r.Custom().byKind[gvk]
}

// ByGroupKind finds the stored version of a kind, or returns nil.
func (r *Registry) ByGroupKind(gk schema.GroupKind) *Kind {
	if k := r.byGroupKind[gk]; k != nil {
		return k
	}
	return r.Custom().byGroupKind[gk]
}

// ByStore finds a kind by its key in the store ("deployments.apps"), or returns nil.
func (r *Registry) ByStore(resource string) *Kind {
	if !strings.HasPrefix(resource, CustomObjects) {
		return r.byStore[resource]
	}
	if k := r.Custom().byStore[resource]; k != nil {
		return k
	}
	return undefinedKind(resource)
}

// Of finds the kind of an object by its Go type, or returns nil.
func (r *Registry) Of(obj fsm.Value) *Kind {
	if o, ok := obj.(*CustomObject); ok {
		return r.Custom().byKind[o.GroupVersionKind()]
	}
	return r.byType[reflect.TypeOf(obj)]
}

// Schema describes the kinds to the store.
func (r *Registry) Schema() *fsm.Schema {
	resources := make([]fsm.Resource, len(r.kinds))
	for i, k := range r.kinds {
		resources[i] = fsm.Resource{Name: k.StoredAs(), Decode: k.Decode, Share: Share, Indexes: k.Indexes, FromBackup: k.FromBackup}
	}
	resources = append(resources, fsm.Resource{Name: CustomObjects, Decode: decodeCustom}, fsm.Resource{Name: TrashStore, Decode: DecodeTrashRecord})
	shared := map[string]fsm.IndexFunc{ByOwner: owners, ByOwnerKind: ownerKinds}
	return fsm.NewSchema(shared, resources...).Reserving(essential).Summing(limits.Amounts)
}

func owners(v fsm.Value) []string {
	refs := v.GetOwnerReferences()
	uids := make([]string, len(refs))
	for i, ref := range refs {
		uids[i] = string(ref.UID)
	}
	return uids
}

func ownerKinds(v fsm.Value) (names []string) {
	for _, ref := range v.GetOwnerReferences() {
		if group, _, _ := strings.Cut(ref.APIVersion, "/"); strings.Contains(group, ".") {
			names = append(names, ref.Kind+"."+group)
		}
	}
	return names
}
