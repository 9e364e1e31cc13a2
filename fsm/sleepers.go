package fsm

import (
	"context"
	"hash/maphash"
)

// topic is a set of objects whose changes a caller waits for: the objects of a resource that have value in the field or
// index named by. If by is empty, the topic is the whole resource.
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

// wakeAtOnce is how many sleepers of a topic a change wakes directly. The others form a chain in which each wakes the next.
// If thousands became runnable together, each step of every request would have to wait for all of them.
const wakeAtOnce = 256

// sleeper is one wait for a change in any of its topics.
type sleeper struct {
	topics []topic
	woken  chan struct{}
	// quiet is the revision up to which none of the topics changed. It is valid once awake is set. Both are guarded by
	// Store.mu.
	quiet uint64
	awake bool
	next  *sleeper // the sleeper to wake when this wait ends; guarded by Store.mu
}

// sleepers finds the waits that a change affects, at a cost that does not depend on the number of other waits. It is
// guarded by Store.mu.
type sleepers struct {
	all map[topic]map[*sleeper]struct{}
	// indexes holds every index that has ever narrowed a topic, by resource and index name.
	indexes map[string]map[string]IndexFunc
}

func newSleepers() sleepers {
	return sleepers{map[topic]map[*sleeper]struct{}{}, map[string]map[string]IndexFunc{}}
}

func (s sleepers) add(topics ...topic) *sleeper {
	waiter := &sleeper{topics: topics, woken: make(chan struct{})}
	for _, t := range topics {
		if s.all[t] == nil {
			s.all[t] = map[*sleeper]struct{}{}
		}
		s.all[t][waiter] = struct{}{}
	}
	return waiter
}

func (s sleepers) remove(waiter *sleeper) {
	for _, t := range waiter.topics {
		delete(s.all[t], waiter)
		if len(s.all[t]) == 0 {
			delete(s.all, t)
		}
	}
}

// wakeFor wakes the sleepers that an event in a resource's log affects, and returns the event's topics. It must be called
// for the events in order.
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

// wakeAll wakes every sleeper. It is for changes that produce no events, such as a restore.
func (s sleepers) wakeAll() {
	for t := range s.all {
		s.wake(t, 0)
	}
}

// wake wakes the sleepers of one topic, and records that the topic did not change up to the revision quiet.
func (s sleepers) wake(t topic, quiet uint64) {
	var last *sleeper
	woken := 0
	for waiter := range s.all[t] {
		if waiter.awake {
			continue
		}
		waiter.awake = true
		waiter.quiet = quiet
		woken++
		if woken <= wakeAtOnce {
			close(waiter.woken)
		} else {
			last.next = waiter
		}
		last = waiter
	}
	delete(s.all, t)
}

// sleep waits until the sleeper is woken or ctx ends, and returns the revision up to which no change affected it. Call it
// right after adding a sleeper, because other sleepers may depend on this one to wake them.
func (s *Store) sleep(ctx context.Context, waiter *sleeper) (quiet uint64, err error) {
	select {
	case <-waiter.woken:
	case <-ctx.Done():
		err = ctx.Err()
	}
	// Even after a cancellation, wake the next sleeper and unregister. quiet is valid in both cases.
	s.mu.Lock()
	defer s.mu.Unlock()
	if waiter.next != nil {
		close(waiter.next.woken)
	}
	s.sleepers.remove(waiter)
	if waiter.awake {
		return waiter.quiet, err
	}
	return s.state.Load().revision, err
}
