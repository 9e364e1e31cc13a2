package observed

import (
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// maxEntries bounds the entries of one table in one namespace.
const maxEntries = 500

// Record is what one server has observed.
type Record struct {
	mu       sync.RWMutex
	traffic  table[nodestats.Target, Failures]
	losses   table[fsm.Key, []Loss]
	lapses   table[types.UID, []time.Time]
	edits    table[fsm.Key, []Edit]
	warnings table[types.UID, warned]
	usage    map[string]Usage // by node
}

// New returns an empty Record.
func New() *Record {
	return &Record{
		traffic:  table[nodestats.Target, Failures]{},
		losses:   table[fsm.Key, []Loss]{},
		lapses:   table[types.UID, []time.Time]{},
		edits:    table[fsm.Key, []Edit]{},
		warnings: table[types.UID, warned]{},
		usage:    map[string]Usage{},
	}
}

// Expire forgets the entries that are too old to matter.
func (r *Record) Expire(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.traffic.expire(now.Add(-trafficMemory))
	r.losses.expire(now.Add(-lossMemory))
	r.lapses.expire(now.Add(-lapseMemory))
	r.edits.expire(now.Add(-editMemory))
	r.warnings.expire(now.Add(-warningMemory))
	maps.DeleteFunc(r.usage, func(_ string, u Usage) bool { return now.Sub(u.Time) > usageMemory })
}

// table has entries by namespace and key.
type table[K comparable, V any] map[string]map[K]entry[V]

type entry[V any] struct {
	value   V
	updated time.Time
}

func (t table[K, V]) get(namespace string, key K) V { return t[namespace][key].value }

// put stores an entry. If the namespace is full, it drops the entry that has gone longest without an update.
func (t table[K, V]) put(namespace string, key K, value V, updated time.Time) {
	entries := t[namespace]
	if entries == nil {
		entries = map[K]entry[V]{}
		t[namespace] = entries
	}
	entries[key] = entry[V]{value, updated}
	if len(entries) <= maxEntries {
		return
	}
	oldest := key
	for k, e := range entries {
		if e.updated.Before(entries[oldest].updated) {
			oldest = k
		}
	}
	delete(entries, oldest)
}

func (t table[K, V]) expire(before time.Time) {
	for namespace, entries := range t {
		maps.DeleteFunc(entries, func(_ K, e entry[V]) bool { return e.updated.Before(before) })
		if len(entries) == 0 {
			delete(t, namespace)
		}
	}
}

// appendRecent returns a new slice with the last limit items, so that readers can keep the old one.
func appendRecent[T any](items []T, item T, limit int) []T {
	kept := items[max(0, len(items)+1-limit):]
	return append(kept[:len(kept):len(kept)], item)
}
