package dns

import (
	"sync"
	"time"
)

// cache holds values up to a total size, and evicts at random. Its methods may be called concurrently.
type cache[V any] struct {
	limit int // in bytes

	mu      sync.RWMutex // guards what follows
	size    int
	entries map[string]cacheEntry[V]
}

type cacheEntry[V any] struct {
	value   V
	size    int
	expires time.Time // zero means never
}

func newCache[V any](limit int) *cache[V] {
	return &cache[V]{limit: limit, entries: map[string]cacheEntry[V]{}}
}

func (c *cache[V]) get(key []byte) (V, bool) {
	c.mu.RLock()
	e, ok := c.entries[string(key)]
	c.mu.RUnlock()
	return e.value, ok && (e.expires.IsZero() || time.Until(e.expires) > 0)
}

func (c *cache[V]) put(key []byte, value V, size int, expires time.Time) {
	const overhead = 128
	size += len(key) + overhead
	c.mu.Lock()
	defer c.mu.Unlock()
	c.size += size - c.entries[string(key)].size
	delete(c.entries, string(key))
	for k, e := range c.entries {
		if c.size <= c.limit {
			break
		}
		c.size -= e.size
		delete(c.entries, k)
	}
	c.entries[string(key)] = cacheEntry[V]{value, size, expires}
}
