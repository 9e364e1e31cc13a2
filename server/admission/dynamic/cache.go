package dynamic

import (
	"sync"
	"sync/atomic"

	"github.com/holt-project/holt/fsm"
)

// cache keeps the parsed form of all objects of one resource. Stored objects are immutable, so pointers identify them.
type cache[T any] struct {
	resource string
	// parse must be quick, so it leaves compiling to the first use.
	parse func(fsm.Value) []T

	mu   sync.Mutex // serializes rebuilds
	last atomic.Pointer[parsed[T]]
}

type parsed[T any] struct {
	byObject map[*fsm.Object][]T
	all      []T
}

// load returns the items of the view's objects, ordered by the objects' names.
func (c *cache[T]) load(v fsm.View) []T {
	last := c.last.Load()
	if last == nil {
		return c.rebuild(v)
	}
	count := 0
	for o := range v.List(c.resource, "") {
		if _, ok := last.byObject[o]; !ok {
			return c.rebuild(v)
		}
		count++
	}
	if count != len(last.byObject) {
		return c.rebuild(v)
	}
	return last.all
}

func (c *cache[T]) rebuild(v fsm.View) []T {
	c.mu.Lock()
	defer c.mu.Unlock()
	var known map[*fsm.Object][]T
	if last := c.last.Load(); last != nil {
		known = last.byObject
	}
	next := &parsed[T]{byObject: map[*fsm.Object][]T{}}
	for o := range v.List(c.resource, "") {
		items, ok := known[o]
		if !ok {
			items = c.parse(o.Value)
		}
		next.byObject[o] = items
		next.all = append(next.all, items...)
	}
	c.last.Store(next)
	return next.all
}
