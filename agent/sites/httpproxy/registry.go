package httpproxy

import (
	"maps"
	"sync"
)

// registry is a map for concurrent use. The zero value is empty.
type registry[K comparable, V any] struct {
	mu     sync.RWMutex
	values map[K]V
}

func (r *registry[K, V]) get(key K) V {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.values[key]
}

func (r *registry[K, V]) put(key K, value V) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.values == nil {
		r.values = map[K]V{}
	}
	r.values[key] = value
}

func (r *registry[K, V]) remove(key K) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.values, key)
}

func (r *registry[K, V]) all() map[K]V {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return maps.Clone(r.values)
}
