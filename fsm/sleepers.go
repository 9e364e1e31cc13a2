package fsm

import (
	"context"
	"hash/maphash"
)

// topic is a set of objects whose changes somebody waits for: those of a resource that have a value in a field or an index.
// Without by, it is the whole resource.
type topic struct{ resource, by, value string }

// These fields narrow a topic like an index does. No index has such a name.
const (
	byNamespace = "metadata.namespace"
	byName      = "metadata.name"
)

// topicMask is a Bloom filter of the topics of one resource.
type topicMask uint64

const allTopics = ^topicMask(0)

var maskSeed = maphash.MakeSeed()

func (t topic) mask() topicMask {
	if t.by == "" {
		return 0
	}
	h := maphash.String(maskSeed, t.value)
	return 1<<(h%64) | 1<<(h>>6%64) | 1<<(h>>12%64)
}

// wakeAtOnce is how many sleepers of a topic a change wakes. The others wake each other in a row. If thousands became runnable
// together, each step of every request would wait for all of them.
const wakeAtOnce = 256

// sleeper is one wait for a change in any of its topics.
type sleeper struct {
	topics []topic
	woken  chan struct{}
	// quiet is the revision up to which no change was in a topic. It is valid once awake is set. Both are guarded by Store.mu.
	quiet uint64
	awake bool
	next  *sleeper // is woken when this wait ends; guarded by Store.mu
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
		delete(s.all[t], z)
		if len(s.all[t]) == 0 {
			delete(s.all, t)
		}
	}
}

// wakeFor wakes the sleepers that an event in a resource's log concerns, and returns its topics. Events must come in their order.
func (s sleepers) wakeFor(resource string, e Event) (topics topicMask) {
	wake := func(by, value string) {
		t := topic{resource, by, value}
		topics |= t.mask()
		s.wake(t, e.Object.Revision-1)
	}
	wake("", "")
	wake(byNamespace, e.Object.Namespace)
	wake(byName, e.Object.Name)
	for name, index := range s.indexes[resource] {
		for _, o := range []*Object{e.Object, e.Prev} {
			if o != nil {
				for _, value := range index(o.Value) {
					wake(name, value)
				}
			}
		}
	}
	return topics
}

// wakeAll is for changes that have no events.
func (s sleepers) wakeAll() {
	for t := range s.all {
		s.wake(t, 0)
	}
}

func (s sleepers) wake(t topic, quiet uint64) {
	var last *sleeper
	woken := 0
	for z := range s.all[t] {
		if z.awake {
			continue
		}
		z.awake = true
		z.quiet = quiet
		woken++
		if woken <= wakeAtOnce {
			close(z.woken)
		} else {
			last.next = z
		}
		last = z
	}
	delete(s.all, t)
}

// sleep waits until z is woken or ctx ends, and returns the revision up to which no change concerned z. Each sleeper
// must be passed to it at once.
func (s *Store) sleep(ctx context.Context, z *sleeper) (quiet uint64, err error) {
	select {
	case <-z.woken:
	case <-ctx.Done():
		err = ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if z.next != nil {
		close(z.next.woken)
	}
	s.sleepers.remove(z)
	if z.awake {
		return z.quiet, err
	}
	return s.state.Load().revision, err
}
