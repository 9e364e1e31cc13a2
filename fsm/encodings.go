package fsm

import (
	"sync"
	"sync/atomic"
)

// DefaultEncodingBytes is the default limit on the memory of a store's cached encodings.
const DefaultEncodingBytes = 128 << 20

// encoded is the cached encoding of one object, if it has one.
type encoded struct {
	cache  *encodingCache // nil for an object that belongs to no store; nothing is cached then
	cached atomic.Pointer[encoding]
}

// encoding holds the encoded bytes of one object, which many readers share.
type encoding struct {
	owner *encoded

	once sync.Once
	data []byte // set by once, as is err
	err  error

	used atomic.Bool // whether it was read since the cache last checked
	slot int         // the position in the cache's ring; guarded by the cache's mu
}

// get returns encode(v), from the cache if possible. A cache hit takes no lock. An encoding error is cached too.
func (c *encoded) get(v Value, encode func(Value) ([]byte, error)) ([]byte, error) {
	if c.cache == nil {
		return encode(v)
	}
	e := c.cached.Load()
	if e == nil {
		c.cached.CompareAndSwap(nil, &encoding{owner: c})
		e = c.cached.Load()
		if e == nil { // the cache has already dropped it
			return encode(v)
		}
	}
	e.once.Do(func() {
		e.data, e.err = encode(v)
		c.cache.add(e)
	})
	if !e.used.Load() { // avoid a needless write to a cache line that many readers share
		e.used.Store(true)
	}
	return e.data, e.err
}

// encodingOverhead is the memory of a cache entry besides its data, in bytes.
const encodingOverhead = 128

func (e *encoding) size() int64 { return encodingOverhead + int64(cap(e.data)) }

// encodingCache bounds the total size of all encodings. It uses the clock algorithm: the hand skips entries that were used
// since its last pass, and drops the others.
type encodingCache struct {
	max int64

	mu   sync.Mutex
	ring []*encoding // guarded by mu, as is the rest
	hand int
	size int64
}

// add accounts for a new encoding, unless it was already forgotten, and drops others until the cache is within its limit.
func (c *encodingCache) add(e *encoding) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.owner.cached.Load() != e {
		return
	}
	e.slot = len(c.ring)
	c.ring = append(c.ring, e)
	c.size += e.size()
	e.used.Store(true) // so that it is not the first to be dropped
	for c.size > c.max && len(c.ring) > 0 {
		c.hand %= len(c.ring)
		old := c.ring[c.hand]
		wasUsed := old.used.CompareAndSwap(true, false)
		if wasUsed {
			c.hand++
		} else {
			c.drop(old)
		}
	}
}

// drop removes e from the ring and from its object. The ring's last entry takes over its slot. The caller holds mu.
func (c *encodingCache) drop(e *encoding) {
	end := len(c.ring) - 1
	moved := c.ring[end]
	moved.slot = e.slot
	c.ring[e.slot] = moved
	c.ring[end] = nil
	c.ring = c.ring[:end]
	c.size -= e.size()
	e.owner.cached.Store(nil)
}

// forget drops the encoding of an object that new readers can no longer get from the store.
func (c *encodingCache) forget(o *Object) {
	e := o.encoded.cached.Load()
	if e == nil || o.encoded.cache != c { // a fork shares objects whose encodings are in its origin's cache
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.slot < len(c.ring) && c.ring[e.slot] == e {
		c.drop(e)
	} else {
		o.encoded.cached.CompareAndSwap(e, nil) // it is still being encoded, and add will see that it is gone
	}
}

// dropUnused drops the encodings that have not been read since the cache last checked.
func (c *encodingCache) dropUnused() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := len(c.ring) - 1; i >= 0; i-- {
		e := c.ring[i]
		wasUsed := e.used.Swap(false)
		if !wasUsed {
			c.drop(e)
		}
	}
}

// reset drops all encodings. It is called when a snapshot replaces all objects.
func (c *encodingCache) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.ring) > 0 {
		c.drop(c.ring[len(c.ring)-1])
	}
}
