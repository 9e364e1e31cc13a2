package httpproxy

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/holt-project/holt/internal/sites/routing"
)

const (
	// turnTimeout is how long work waits for its turn. Then its request gets 503.
	turnTimeout = 10 * time.Second
	// maxIdleOfNamespace bounds the idle HTTP/1.1 connections to all endpoints of a namespace.
	maxIdleOfNamespace = 10_000
)

// share counts what the sites of one namespace hold, so that they leave room for the sites of other namespaces.
type share struct {
	requests, mirrors, compressors, idle, buffered atomic.Int64
	// A namespace does each kind of slow work on one processor at most.
	hashing, matching, signing turn

	limiter  limiter
	snippets weakCache[*routing.Snippet, snippet]
	guards   weakCache[*routing.Guard, guard]
}

type shares struct{ byNamespace weakCache[string, share] }

func (s *shares) of(namespace string) *share {
	return s.byNamespace.get(namespace, func() *share { return &share{hashing: newTurn(), matching: newTurn(), signing: newTurn()} })
}

// exceedsNamespaceShare reports whether a namespace holds more than four times what is still free, so a single namespace
// can use four fifths of a limit. It is always true if free is negative.
func exceedsNamespaceShare(held, free int64) bool { return held > 4*free }

// turn lets one goroutine work at a time, in the order of arrival.
type turn chan struct{}

func newTurn() turn { return make(turn, 1) }

// run waits for its turn and calls work. If ctx is done or turnTimeout passes first, it returns an error without calling
// work.
func (t turn) run(ctx context.Context, work func()) error {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	select {
	case t <- struct{}{}:
		defer func() { <-t }()
		work()
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// weakCache gives all users of a key the same value, for as long as one of them holds it. The zero value is empty.
type weakCache[K comparable, V any] struct {
	mu     sync.Mutex
	values map[K]weak.Pointer[V]
}

func (c *weakCache[K, V]) get(key K, create func() *V) *V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if value := c.values[key].Value(); value != nil {
		return value
	}
	if c.values == nil {
		c.values = map[K]weak.Pointer[V]{}
	}
	value := create()
	c.values[key] = weak.Make(value)
	runtime.AddCleanup(value, c.forget, key)
	return value
}

// all returns the values that are still in use.
func (c *weakCache[K, V]) all() map[K]*V {
	c.mu.Lock()
	defer c.mu.Unlock()
	values := map[K]*V{}
	for key, pointer := range c.values {
		if value := pointer.Value(); value != nil {
			values[key] = value
		}
	}
	return values
}

func (c *weakCache[K, V]) forget(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.values[key].Value() == nil {
		delete(c.values, key)
	}
}
