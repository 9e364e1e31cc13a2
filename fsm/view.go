package fsm

import "iter"

// View is the whole state at one revision. It is an immutable value that is cheap to keep for a while, and any number of
// goroutines may read it.
type View struct{ s *state }

// Revision is the number of the last change in the view.
func (v View) Revision() uint64 { return v.s.revision }

// Index is the last entry of the Raft log that has been applied to the view.
func (v View) Index() uint64 { return v.s.index }

// Digest identifies the state. Two servers at the same index have the same digest unless they have diverged.
func (v View) Digest() string { return v.s.digest() }

// Len counts all objects.
func (v View) Len() int { return v.s.objects.Len() }

// Get returns one object.
func (v View) Get(k Key) (*Object, bool) { return v.s.objects.Get(k) }

// List yields the resource's objects in a namespace, ordered by namespace and name. An empty namespace means all
// namespaces.
func (v View) List(resource, namespace string) iter.Seq[*Object] {
	if isFamily(resource) {
		return v.listFamily(resource, namespace)
	}
	return v.s.objects.WithPrefix(listPrefix(resource, namespace))
}

func listPrefix(resource, namespace string) []byte {
	prefix := resource + "\x00"
	if namespace != "" {
		prefix += namespace + "\x00"
	}
	return []byte(prefix)
}

// Stamp identifies the objects of a resource. If two views have equal stamps, they have the same objects.
type Stamp struct{ node <-chan struct{} }

// Stamp returns the stamp of a resource. It takes no lock and reads no object.
func (v View) Stamp(resource string) Stamp {
	return v.s.objects.Stamp(listPrefix(resource, ""))
}

// ListFrom is like List, but begins at the first object whose namespace and name do not sort before from's. The zero Key
// sorts before everything. A paginated list uses it to continue where the last page ended.
func (v View) ListFrom(resource, namespace string, from Key) iter.Seq[*Object] {
	return listFrom(v.s.objects, resource, namespace, from)
}

// ByIndex yields the resource's objects that have value in the named index. An empty resource selects a shared index, which
// spans all resources.
func (v View) ByIndex(resource, index, value string) iter.Seq[*Object] {
	return v.s.indexes.WithPrefix(indexPrefix(resource, index, value))
}

// All yields every object.
func (v View) All() iter.Seq[*Object] { return v.s.objects.WithPrefix(nil) }

func listFrom(t objectTree, resource, namespace string, from Key) iter.Seq[*Object] {
	if from.Namespace < namespace {
		from = Key{Namespace: namespace}
	}
	return func(yield func(*Object) bool) {
		for o := range t.From(objectKey(Key{resource, from.Namespace, from.Name})) {
			inNamespace := namespace == "" || o.Namespace == namespace
			if o.Resource != resource || !inNamespace || !yield(o) {
				return
			}
		}
	}
}
