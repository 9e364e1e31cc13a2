package controllers

import (
	"maps"
	"slices"
	"sync"

	"github.com/holt-project/holt/fsm"
)

// Inbox collects the keys that must be planned because of news from outside the store. It is safe for concurrent use.
type Inbox struct {
	filled chan struct{}

	mu   sync.Mutex
	keys map[fsm.Key]bool
}

// NewInbox returns an empty Inbox.
func NewInbox() *Inbox { return &Inbox{filled: make(chan struct{}, 1), keys: map[fsm.Key]bool{}} }

// Add makes a key dirty. It does not block.
func (i *Inbox) Add(key fsm.Key) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.keys[key] = true
	select {
	case i.filled <- struct{}{}:
	default:
	}
}

// Take empties the Inbox, which may be nil.
func (i *Inbox) Take() []fsm.Key {
	if i == nil {
		return nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	keys := slices.Collect(maps.Keys(i.keys))
	clear(i.keys)
	return keys
}

// signal returns a channel that receives after each Add. For a nil Inbox, it never does.
func (i *Inbox) signal() <-chan struct{} {
	if i == nil {
		return nil
	}
	return i.filled
}
