package fsm

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/holt-project/holt/internal/testkit/seededbugs"
)

// DefaultEventLog is how many events of each resource a store keeps for watchers, and DefaultEventBytes how much
// memory the events of all resources may take together.
const (
	DefaultEventLog   = 8192
	DefaultEventBytes = 64 << 20
)

// Store is the state machine of one server.
type Store struct {
	schema        *Schema
	eventCap      int
	maxEventBytes int64
	cache         *encodingCache
	state         atomic.Pointer[state]

	mu             sync.Mutex
	logs           map[string]*eventLog // by resource; guarded by mu
	usedEventBytes int64                // the memory of the events in logs, in bytes; guarded by mu
	floor          uint64               // events up to this revision were never in logs; guarded by mu
	changed        chan struct{}        // closed and replaced at each publication; guarded by mu
	sleepers       sleepers             // guarded by mu
	feeds          []*Feed              // guarded by mu

	known map[RequestID]Outcome // the state's outcomes by request ID; used only by the consensus loop
}

// Option bounds a cache of the store. It does not affect the replicated state, so servers may use different options.
type Option func(*Store)

// EventBytes limits the memory that the events of all resources take together; the default is DefaultEventBytes. Above the
// limit, the store drops the oldest events of the resource whose events take the most memory.
func EventBytes(n int64) Option { return func(s *Store) { s.maxEventBytes = n } }

// EncodingBytes bounds the memory of cached encodings; the default is DefaultEncodingBytes.
func EncodingBytes(n int64) Option { return func(s *Store) { s.cache.max = n } }

// New creates an empty store. eventCap bounds the events kept for each resource; zero means DefaultEventLog.
func New(schema *Schema, eventCap int, options ...Option) *Store {
	if eventCap <= 0 {
		eventCap = DefaultEventLog
	}
	s := &Store{
		schema:        schema,
		eventCap:      eventCap,
		maxEventBytes: DefaultEventBytes,
		cache:         &encodingCache{max: DefaultEncodingBytes},
		logs:          map[string]*eventLog{},
		changed:       make(chan struct{}),
		sleepers:      newSleepers(),
		known:         map[RequestID]Outcome{},
	}
	for _, o := range options {
		o(s)
	}
	s.state.Store(emptyState())
	return s
}

// View returns the current state. A View never changes and does not need to be released.
func (s *Store) View() View { return View{s.state.Load()} }

// publish makes next the current state and notifies the watchers. They see the events only after mu is released, so a read
// is never older than an event that a watcher has seen.
func (s *Store) publish(next *state, events []Event, recorded, forgotten []Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Store(next)
	for _, o := range recorded {
		s.known[o.ID] = o
	}
	for _, o := range forgotten {
		delete(s.known, o.ID)
	}
	for _, e := range events {
		s.record(e.Object.Resource, e)
		if family := Family(e.Object.Resource); family != e.Object.Resource {
			s.record(family, e) // its memory counts twice, because either log may be the last to hold it
		}
	}
	s.trimEvents()
	close(s.changed)
	s.changed = make(chan struct{})
}

// record adds an event to a log. The caller holds mu.
func (s *Store) record(resource string, e Event) {
	s.usedEventBytes += e.retainedBytes()
	log := s.log(resource)
	topics := s.sleepers.wakeFor(resource, e)
	evicted := log.append(e, topics)
	s.discard(log, evicted)
}

// Forget drops the events up to a revision, and the encodings that nobody has used since the last call.
func (s *Store) Forget(revision uint64) {
	s.cache.dropUnused()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.logs {
		if n := l.upTo(revision); n > 0 {
			s.discard(l, l.evict(n))
		}
	}
}

// trimEvents drops events until their memory is within the limit. The caller holds mu.
func (s *Store) trimEvents() {
	for s.usedEventBytes > s.maxEventBytes {
		var largest *eventLog
		for _, l := range s.logs {
			if largest == nil || l.bytes > largest.bytes {
				largest = l
			}
		}
		s.discard(largest, largest.shrink())
	}
}

// discard releases the memory and cached encodings of events that no watcher can get any more. The caller holds mu.
func (s *Store) discard(from *eventLog, events []Event) {
	for _, f := range s.feeds {
		f.keep(from.resource, events)
	}
	for _, e := range events {
		s.usedEventBytes -= e.retainedBytes()
		if e.Prev != nil {
			s.cache.forget(e.Prev)
		}
		if e.Type == Deleted {
			s.cache.forget(e.Object)
		}
	}
}

// resetCause is why the whole state is exchanged.
type resetCause int

const (
	bySnapshot resetCause = iota
	byRestore
)

// reset makes next the current state and ends every watch, because the events between the two states are unknown.
func (s *Store) reset(next *state, cause resetCause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cache.reset()
	s.state.Store(next)
	s.known = make(map[RequestID]Outcome, len(next.outcomes.recent))
	for _, o := range next.outcomes.recent {
		s.known[o.ID] = o
	}
	if !seededbugs.On(seededbugs.UncutWatch) {
		s.dropAllEvents(next.revision)
	}
	for _, f := range s.feeds {
		f.interrupt(cause)
	}
	s.sleepers.wakeAll()
	close(s.changed)
	s.changed = make(chan struct{})
}

// dropAllEvents forgets all events, so that a watch from before revision gets ErrCompacted. The caller holds mu.
func (s *Store) dropAllEvents(revision uint64) {
	s.floor = revision
	s.usedEventBytes = 0
	for _, l := range s.logs {
		l.reset(revision)
	}
}

// log returns the resource's event log. The caller holds mu.
func (s *Store) log(resource string) *eventLog {
	l, ok := s.logs[resource]
	if !ok {
		l = &eventLog{resource: resource, cap: s.eventCap, evicted: s.floor}
		s.logs[resource] = l
	}
	return l
}

// WaitApplied returns once the entry at index is applied, or with ctx's error.
func (s *Store) WaitApplied(ctx context.Context, index uint64) error {
	return s.waitUntil(ctx, func() bool { return s.state.Load().index >= index })
}

// WaitRevision returns once the state has reached revision, or with ctx's error.
func (s *Store) WaitRevision(ctx context.Context, revision uint64) error {
	return s.waitUntil(ctx, func() bool { return s.state.Load().revision >= revision })
}

// WaitChange returns once an object of one of the resources has changed after revision, or with ctx's error.
// Control loops use it: it carries no events, so a slow loop misses nothing.
func (s *Store) WaitChange(ctx context.Context, revision uint64, resources ...string) error {
	for {
		waiter := s.sleeperUnlessChanged(revision, resources)
		if waiter == nil {
			return nil
		}
		if _, err := s.sleep(ctx, waiter); err != nil {
			return err
		}
	}
}

// sleeperUnlessChanged adds and returns a sleeper for the resources. It returns nil if one of them has already changed
// after revision.
func (s *Store) sleeperUnlessChanged(revision uint64, resources []string) *sleeper {
	s.mu.Lock()
	defer s.mu.Unlock()
	topics := make([]topic, len(resources))
	for i, r := range resources {
		topics[i].resource = r
		if s.log(r).last() > revision {
			return nil
		}
	}
	return s.sleepers.add(topics...)
}

func (s *Store) waitUntil(ctx context.Context, done func() bool) error {
	for {
		next := s.nextPublication()
		if done() {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// nextPublication returns a channel that is closed when the next state is published.
func (s *Store) nextPublication() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}
