package fsm

import "context"

// topic is a set of objects whose changes somebody waits for: those of a resource that have a value in a field or an index.
// Without by, it is the whole resource.
type topic struct{ resource, by, value string }

// These fields narrow a topic like an index does. No index has such a name.
const (
	byNamespace = "metadata.namespace"
	byName      = "metadata.name"
)

// sleeper is one wait for a change in any of its topics.
type sleeper struct {
	topics []topic
	woken  chan struct{}
	// quiet is the revision up to which no change was in a topic. It is valid once awake is set. Both are guarded by Store.mu.
	quiet uint64
	awake bool
}

// sleepers finds the waits that a change concerns, at a cost that does not depend on the others. It is guarded by Store.mu.
type sleepers struct {
	all map[topic]map[*sleeper]struct{}
	// indexes has each index by which a topic was ever narrowed, by resource and name.
	indexes map[string]map[string]IndexFunc
}

func newSleepers() sleepers {
	return sleepers{map[topic]map[*sleeper]struct{}{}, map[string]map[string]IndexFunc{}}
}

func (s sleepers) add(topics ...topic) *sleeper {
	z := &sleeper{topics: topics, woken: make(chan struct{})}
	for _, t := range topics {
		if s.all[t] == nil {
			s.all[t] = map[*sleeper]struct{}{}
		}
		s.all[t][z] = struct{}{}
	}
	return z
}

func (s sleepers) remove(z *sleeper) {
	for _, t := range z.topics {
		if delete(s.all[t], z); len(s.all[t]) == 0 {
			delete(s.all, t)
		}
	}
}

// wakeFor wakes the sleepers that an event in a resource's log concerns. Events must come in their order.
func (s sleepers) wakeFor(resource string, e Event) {
	quiet := e.Object.Revision - 1
	s.wake(topic{resource: resource}, quiet)
	s.wake(topic{resource, byNamespace, e.Object.Namespace}, quiet)
	s.wake(topic{resource, byName, e.Object.Name}, quiet)
	for name, index := range s.indexes[resource] {
		for _, o := range []*Object{e.Object, e.Prev} {
			if o != nil {
				for _, value := range index(o.Value) {
					s.wake(topic{resource, name, value}, quiet)
				}
			}
		}
	}
}

// wakeAll is for changes that have no events.
func (s sleepers) wakeAll() {
	for t := range s.all {
		s.wake(t, 0)
	}
}

func (s sleepers) wake(t topic, quiet uint64) {
	for z := range s.all[t] {
		if !z.awake {
			z.awake, z.quiet = true, quiet
			close(z.woken)
		}
	}
	delete(s.all, t)
}

// sleep waits until z is woken or ctx ends, and returns the revision up to which no change concerned z.
func (s *Store) sleep(ctx context.Context, z *sleeper) (quiet uint64, err error) {
	select {
	case <-z.woken:
	case <-ctx.Done():
		err = ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sleepers.remove(z); z.awake {
		return z.quiet, err
	}
	return s.state.Load().revision, err
}
