package kinds

import (
	"time"

	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/holt-project/holt/fsm"
)

// Version marks a kind as another API version of a stored kind. Objects are converted when they are read from or written
// to the store, and all other code works with this version's own type.
type Version struct {
	// Of is the kind in whose form the objects are stored.
	Of *Kind
	// From converts a stored object to this version, and To converts it back. Neither changes its argument, but the result
	// shares unchanged parts with it. Fields that this version lacks are kept in annotations, or lost.
	From, To func(fsm.Value) fsm.Value
}

// versionOf completes k, another version of a stored kind, with what does not depend on the version.
func versionOf(stored *Kind, from, to func(fsm.Value) fsm.Value, k Kind) *Kind {
	k.Version = &Version{Of: stored, From: from, To: to}
	k.Resource = stored.Resource
	k.Singular = stored.Singular
	k.ShortNames = stored.ShortNames
	k.Categories = stored.Categories
	k.Namespaced = stored.Namespaced
	k.RequiresResourceVersion = stored.RequiresResourceVersion
	if k.ValidateName == nil {
		k.ValidateName = stored.ValidateName
	}
	k.Columns = stored.Columns
	k.Row = func(obj fsm.Value, now time.Time) []any { return stored.Row(to(obj), now) }
	if k.Validate == nil && stored.Validate != nil {
		k.Validate = func(obj fsm.Value) field.ErrorList { return stored.Validate(to(obj)) }
	}
	if k.ValidateCreate == nil && stored.ValidateCreate != nil {
		k.ValidateCreate = func(obj fsm.Value) field.ErrorList { return stored.ValidateCreate(to(obj)) }
	}
	if k.ValidateUpdate == nil && stored.ValidateUpdate != nil {
		k.ValidateUpdate = func(obj, old fsm.Value) field.ErrorList { return stored.ValidateUpdate(to(obj), to(old)) }
	}
	if k.Fields == nil && stored.Fields != nil {
		k.Fields = func(obj fsm.Value) fields.Set { return stored.Fields(to(obj)) }
	}
	return &k
}

// Stored returns the kind in whose form the objects are stored. That is k itself, unless k is another version.
func (k *Kind) Stored() *Kind {
	if k.Custom != nil {
		return k.Custom.Storage
	}
	if k.Version == nil {
		return k
	}
	return k.Version.Of
}

// StoredAs is the name under which the store keeps the kind's objects, for example "deployments.apps".
func (k *Kind) StoredAs() string {
	if k.Custom != nil {
		return CustomObjects + k.Resource + "." + k.GVK.Group
	}
	return k.Stored().GroupResource().String()
}

// Shown converts a stored object to this kind's version. It returns o itself if no conversion is needed. For custom
// objects and CRDs, use Convert instead.
func (k *Kind) Shown(o *fsm.Object) *fsm.Object {
	if o == nil || k.Version == nil || o.Value.GetObjectKind().GroupVersionKind() == k.GVK {
		return o
	}
	return &fsm.Object{Key: o.Key, Revision: o.Revision, Value: k.ShownValue(o.Value)}
}

// ShownValue is like Shown, for a value without its key and revision.
func (k *Kind) ShownValue(v fsm.Value) fsm.Value {
	if k.Version == nil || v.GetObjectKind().GroupVersionKind() == k.GVK {
		return v
	}
	shown := k.Version.From(v)
	shown.GetObjectKind().SetGroupVersionKind(k.GVK)
	return shown
}
