package live

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
)

// section is a key of summary.Update.
type section string

const (
	ofCluster  section = "cluster"
	ofReport   section = "report"
	ofProblems section = "problems"
	ofApps     section = "apps"
	ofPods     section = "pods"
	ofMachines section = "machines"
	ofSites    section = "sites"
	ofVolumes  section = "volumes"
	ofUnused   section = "unusedData"
)

// itemID has no key if the item is the whole section.
type itemID struct {
	section section
	key     string
}

// item is one entry of an Update, as JSON.
type item struct {
	itemID
	quotedKey []byte
	namespace string
	// minor marks the warnings, and the ready and done pods. A full stream omits them first.
	minor    bool
	variants variants[[]byte]
}

func (a *item) equal(b *item) bool {
	return a != nil && slices.EqualFunc(a.variants, b.variants, func(x, y variant[[]byte]) bool {
		return bytes.Equal(x.value, y.value) && slices.Equal(x.needs, y.needs)
	})
}

// change has no item before an addition, and no item after a removal.
type change struct{ before, after *item }

// batch is a link in the list of changes. Only viewers keep old links alive, and the write timeout bounds their lag.
type batch struct {
	filled  chan struct{} // closed once the other fields are set
	changes []change
	next    *batch
}

// board has the present items.
type board struct {
	mu    sync.Mutex
	items map[itemID]*item
	open  *batch
}

func newBoard() *board {
	return &board{items: map[itemID]*item{}, open: &batch{filled: make(chan struct{})}}
}

func (b *board) publish(changes []change) {
	if len(changes) == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range changes {
		if c.after == nil {
			delete(b.items, c.before.itemID)
		} else {
			b.items[c.after.itemID] = c.after
		}
	}
	full := b.open
	b.open = &batch{filled: make(chan struct{})}
	full.changes = changes
	full.next = b.open
	close(full.filled)
}

// all returns all items as additions, and the batch that follows them.
func (b *board) all() ([]change, *batch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	changes := make([]change, 0, len(b.items))
	for _, it := range b.items {
		changes = append(changes, change{after: it})
	}
	return changes, b.open
}

// drain returns one change for each item that has changed since the batch, and the batch that follows them.
func (b *batch) drain() (changes []change, next *batch) {
	positions := map[itemID]int{}
	for ; ; b = b.next {
		select {
		case <-b.filled:
		default:
			return changes, b
		}
		for _, c := range b.changes {
			id := cmp.Or(c.after, c.before).itemID
			if i, again := positions[id]; again {
				changes[i].after = c.after
			} else {
				positions[id] = len(changes)
				changes = append(changes, c)
			}
		}
	}
}
