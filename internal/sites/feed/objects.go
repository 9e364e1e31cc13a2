package feed

import (
	"crypto/sha256"
	"encoding/json"
)

// Objects is an agent's copy of the feed. The zero value is empty.
type Objects struct {
	resources map[string]map[objectName]*object
}

type objectName struct{ namespace, name string }

// object holds the JSON until the first read, and the decoded value from then on.
type object struct {
	sum   [sha256.Size]byte
	raw   []byte
	value any
}

// Apply applies a batch of changes. An object that has not changed keeps its decoded value.
func (o *Objects) Apply(b Batch) {
	old := o.resources
	if b.Replace || old == nil {
		o.resources = map[string]map[objectName]*object{}
	}
	for _, l := range b.Changes {
		name := objectName{l.Namespace, l.Name}
		if len(l.Object) == 0 {
			delete(o.resources[l.Resource], name)
			continue
		}
		if o.resources[l.Resource] == nil {
			o.resources[l.Resource] = map[objectName]*object{}
		}
		next := old[l.Resource][name]
		if sum := sha256.Sum256(l.Object); next == nil || next.sum != sum {
			next = &object{sum: sum, raw: l.Object}
		}
		o.resources[l.Resource][name] = next
	}
}

// Get returns one object, or nil if it is missing or does not fit T. All reads of a resource must use the same T.
// The pointer stays the same until the object changes. The caller must not change the object.
func Get[T any](o *Objects, resource, namespace, name string) *T {
	return decoded[T](o.resources[resource][objectName{namespace, name}])
}

func decoded[T any](obj *object) *T {
	if obj == nil {
		return nil
	}
	if obj.raw != nil {
		if value := new(T); json.Unmarshal(obj.raw, value) == nil {
			obj.value = value
		}
		obj.raw = nil
	}
	value, _ := obj.value.(*T)
	return value
}

// List returns a resource's objects as Get does, in any order.
func List[T any](o *Objects, resource string) []*T {
	all := make([]*T, 0, len(o.resources[resource]))
	for _, obj := range o.resources[resource] {
		if value := decoded[T](obj); value != nil {
			all = append(all, value)
		}
	}
	return all
}
