package fsm

import "sort"

// eventOverhead is the memory of an event without its objects, in bytes.
const eventOverhead = 64

// keeps returns the bytes that only this event keeps alive, which includes the object before the change. The object after the
// change counts only if it was deleted. Otherwise the state or a later event holds it.
func (e Event) keeps() int64 {
	n := eventOverhead + e.Prev.footprint()
	if e.Type == Deleted {
		n += e.Object.footprint()
	}
	return n
}

// eventLog is the bounded history of one resource, in order of revision.
type eventLog struct {
	cap     int
	events  []Event
	topics  []topicMask // of each event; unlike events, it is read only under the lock
	bytes   int64       // the sum of the events' keeps
	evicted uint64      // revision of the newest event that is gone
}

// append returns the events that had to go for e.
func (l *eventLog) append(e Event, topics topicMask) (gone []Event) {
	if len(l.events) >= 2*l.cap {
		gone = l.evict(l.cap)
	}
	l.events = append(l.events, e)
	l.topics = append(l.topics, topics)
	l.bytes += e.keeps()
	return gone
}

// shrink drops the oldest eighth of the events, and at least one.
func (l *eventLog) shrink() (gone []Event) { return l.evict(max(1, len(l.events)/8)) }

// evict drops the n oldest events and returns them. The rest moves to a new array, because readers hold the old one.
func (l *eventLog) evict(n int) []Event {
	gone := l.events[:n:n]
	for _, e := range gone {
		l.bytes -= e.keeps()
	}
	l.evicted = gone[n-1].Object.Revision
	l.events = append(make([]Event, 0, 2*(len(l.events)-n)), l.events[n:]...)
	l.topics = append(make([]topicMask, 0, cap(l.events)), l.topics[n:]...)
	return gone
}

func (l *eventLog) reset(revision uint64) {
	l.events = nil
	l.topics = nil
	l.bytes = 0
	l.evicted = revision
}

func (l *eventLog) last() uint64 {
	if n := len(l.events); n > 0 {
		return l.events[n-1].Object.Revision
	}
	return l.evicted
}

// after returns the events after revision. The slice is append-only storage: it may be read without a lock.
func (l *eventLog) after(revision uint64) ([]Event, error) {
	if revision < l.evicted {
		return nil, ErrCompacted
	}
	return l.events[l.upTo(revision):len(l.events):len(l.events)], nil
}

// upTo counts the events that are not after revision.
func (l *eventLog) upTo(revision uint64) int {
	return sort.Search(len(l.events), func(i int) bool { return l.events[i].Object.Revision > revision })
}
