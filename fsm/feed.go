package fsm

import (
	"cmp"
	"maps"
	"slices"
)

// feedShare is the part of the store's memory for events that a Feed may take in addition: one quarter.
const feedShare = 4

// Feed delivers the events of several resources to a reader that prefers losing some events to starting over. When a log
// drops events that the reader has not taken yet, the Feed keeps them. If those take too much memory, it drops the events of
// the largest Source, so a busy namespace cannot push out the events of a quiet one.
type Feed struct {
	s         *Store
	resources map[string]bool

	// Guarded by Store.mu.
	revision   uint64 // the reader has taken the events up to here
	kept       map[Source]keptEvents
	keptBytes  int64
	dropped    map[Source]uint64
	incomplete map[string]bool
	restored   bool
}

// Source is a namespace, or else one resource that has no namespaces. Only one of the fields is set.
type Source struct{ Namespace, Resource string }

type keptEvents struct {
	events []Event
	bytes  int64
}

// Batch is what has happened between two calls of Feed.Take.
type Batch struct {
	// Events lead to View, and are in order of revision.
	View   View
	Events []Event
	// Dropped has the sources that have lost events because they had too many, each with the last revision that it lost.
	Dropped map[Source]uint64
	// Incomplete has the resources that may lack events of any namespace, because the store did not have them when the Feed
	// began, or because its whole state was exchanged. Restored says that a restore did that, and not a snapshot of Raft.
	Incomplete map[string]bool
	Restored   bool
}

// Follow starts a Feed of the events after revision. The caller must close it.
func (s *Store) Follow(resources []string, revision uint64) *Feed {
	f := &Feed{s: s, resources: map[string]bool{}}
	f.startAfter(revision)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, resource := range resources {
		f.resources[resource] = true
		if s.log(resource).evicted > revision {
			f.incomplete[resource] = true
		}
	}
	s.feeds = append(s.feeds, f)
	return f
}

// Close stops the Feed.
func (f *Feed) Close() {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	f.s.feeds = slices.DeleteFunc(f.s.feeds, func(other *Feed) bool { return other == f })
}

// Take returns the current state, and what has happened since the last call. It does not wait.
func (f *Feed) Take() Batch {
	b, parts := f.takeParts()
	b.Events = slices.Concat(parts...)
	slices.SortFunc(b.Events, func(x, y Event) int { return cmp.Compare(x.Object.Revision, y.Object.Revision) })
	return b
}

// takeParts returns the events separately, so that Apply does not wait while they are copied and sorted.
func (f *Feed) takeParts() (b Batch, parts [][]Event) {
	f.s.mu.Lock()
	defer f.s.mu.Unlock()
	for _, kept := range f.kept {
		parts = append(parts, kept.events)
	}
	for resource := range f.resources {
		log := f.s.log(resource)
		if start := log.upTo(f.revision); start < len(log.events) {
			parts = append(parts, log.events[start:])
		}
	}
	b = Batch{View: f.s.View(), Dropped: f.dropped, Incomplete: f.incomplete, Restored: f.restored}
	f.startAfter(b.View.Revision())
	return b, parts
}

func (f *Feed) startAfter(revision uint64) {
	f.revision = revision
	f.kept = map[Source]keptEvents{}
	f.keptBytes = 0
	f.dropped = map[Source]uint64{}
	f.incomplete = map[string]bool{}
	f.restored = false
}

// keep takes over the events that a resource's log has evicted. The caller holds Store.mu.
func (f *Feed) keep(resource string, evicted []Event) {
	if len(evicted) == 0 || !f.resources[resource] {
		return
	}
	for _, e := range evicted {
		if e.Object.Revision <= f.revision {
			continue
		}
		source := Source{Namespace: e.Object.Namespace}
		if source.Namespace == "" {
			source.Resource = resource
		}
		if last, ok := f.dropped[source]; ok {
			f.dropped[source] = max(last, e.Object.Revision)
			continue
		}
		kept := f.kept[source]
		f.kept[source] = keptEvents{append(kept.events, e), kept.bytes + e.retainedBytes()}
		f.keptBytes += e.retainedBytes()
		for f.keptBytes > f.s.maxEventBytes/feedShare {
			f.dropLargest()
		}
	}
}

func (f *Feed) dropLargest() {
	var source Source
	var largest keptEvents
	for candidate, kept := range f.kept {
		if kept.bytes > largest.bytes {
			source = candidate
			largest = kept
		}
	}
	for _, e := range largest.events {
		f.dropped[source] = max(f.dropped[source], e.Object.Revision)
	}
	f.keptBytes -= largest.bytes
	delete(f.kept, source)
}

// interrupt notes that the store has exchanged its state. The caller holds Store.mu.
func (f *Feed) interrupt(cause resetCause) {
	restored := f.restored || cause == byRestore
	f.startAfter(f.revision)
	f.incomplete = maps.Clone(f.resources)
	f.restored = restored
}
