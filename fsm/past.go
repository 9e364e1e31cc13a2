package fsm

import (
	"errors"
	"iter"
	"slices"
)

// ErrFuture means that the state has not reached the requested revision yet.
var ErrFuture = errors.New("the requested revision has not been reached")

// Past is one resource as it was at a revision, which may be the current one. Like a View, it is an immutable value that
// any number of goroutines may read.
type Past struct {
	resource string
	revision uint64
	objects  objectTree
}

// At returns the resource as it was at revision. It takes the current state and undoes the resource's later events, newest
// first, which costs one tree operation for each event. Every server gives the same answer. It fails with ErrCompacted if
// some of these events have been dropped, and with ErrFuture if the revision has not been reached.
func (s *Store) At(resource string, revision uint64) (Past, error) {
	current, later, err := s.since(resource, revision)
	switch {
	case err != nil:
		return Past{}, err
	case revision > current.revision:
		return Past{}, ErrFuture
	}
	t := current.objects.Txn()
	for _, e := range slices.Backward(later) {
		if e.Prev == nil {
			t.Delete(e.Object.Key)
		} else {
			t.Insert(e.Prev)
		}
	}
	return Past{resource, revision, t.Commit()}, nil
}

// since returns the current state, and exactly those events of the resource that lie between revision and that state.
func (s *Store) since(resource string, revision uint64) (*state, []Event, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	later, err := s.log(resource).after(revision)
	return s.state.Load(), later, err
}

// Revision returns the revision that the caller asked for.
func (p Past) Revision() uint64 { return p.revision }

// Get returns one object. It finds no objects of other resources.
func (p Past) Get(k Key) (*Object, bool) {
	if k.Resource != p.resource {
		return nil, false
	}
	return p.objects.Get(k)
}

// ListFrom is like View.ListFrom. It yields nothing for other resources.
func (p Past) ListFrom(resource, namespace string, from Key) iter.Seq[*Object] {
	if resource != p.resource {
		return func(func(*Object) bool) {}
	}
	return listFrom(p.objects, resource, namespace, from)
}
