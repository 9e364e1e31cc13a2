package fsm

import "fmt"

// IndexFunc returns the values under which an object is found in an index. It must be a pure function.
type IndexFunc func(Value) []string

// Resource describes one kind of object to the store. It is built from the kind's registration.
type Resource struct {
	// Name is the group resource, for example "pods" or "deployments.apps", or the name of a Family.
	Name string
	// Decode turns the bytes of a command into an object. It must be a pure function.
	Decode func(raw []byte) (Value, error)
	// Share, unless nil, lets a newly decoded object share memory with a similar one. It must not change the content of v.
	Share func(v, like Value)
	// Indexes are the indexes of this resource, by name.
	Indexes map[string]IndexFunc
	// FromBackup, unless nil, rewrites the bytes of an object that comes from a backup, before any reader sees the object.
	// It must be a pure function, and the same in all builds that know the resource.
	FromBackup func(raw []byte) ([]byte, error)
}

// Schema tells the store how to decode and index each resource. It is read-only once a Store uses it.
type Schema struct {
	resources map[string]Resource
	shared    map[string]IndexFunc
	maxState  int64
	essential Essential // may be nil
	amounts   Amounts   // may be nil
}

// MaxState is the default limit on the estimated memory of all objects. It corresponds to about 2 GiB of encoded objects.
const MaxState = 8 << 30

// NewSchema creates a schema from resources and from shared indexes, which span all resources (objects by owner, for
// example). It panics on a duplicate or incomplete resource, because that is a programming error in a registration.
func NewSchema(shared map[string]IndexFunc, resources ...Resource) *Schema {
	s := &Schema{resources: make(map[string]Resource, len(resources)), shared: shared, maxState: MaxState}
	for _, r := range resources {
		if _, dup := s.resources[r.Name]; dup || r.Name == "" || r.Decode == nil {
			panic(fmt.Sprintf("fsm: resource %q is registered twice or is incomplete", r.Name))
		}
		s.resources[r.Name] = r
	}
	return s
}

// Bounded returns a copy of the schema with another limit on the memory of all objects, in bytes. Like the decoders, the limit
// affects the results of Apply. So it must be the same on every server: a constant of the build, and never a setting.
func (s *Schema) Bounded(bytes int64) *Schema {
	bounded := *s
	bounded.maxState = bytes
	return &bounded
}

// deletionReserveDivisor sets aside 1/16 of the size limit for objects that are being deleted. Marking an object for
// deletion makes it larger, and that must not fail because the state is full.
const deletionReserveDivisor = 16

// fits reports whether a write of o may grow the state to size.
func (s *Schema) fits(size int64, o *Object) bool {
	if o.Value.GetDeletionTimestamp() != nil {
		return size <= s.maxState
	}
	return size <= s.maxState-s.maxState/deletionReserveDivisor
}
