package document

import (
	"sync"
	"time"
)

// After the last request for a document has finished, a Cache keeps the document for idleLifetime plus buildFactor times
// the duration of its build. Otherwise a user of a slow server would have to wait for a new build after each short pause.
const (
	idleLifetime = time.Minute
	buildFactor  = 10
	maxLifetime  = 15 * time.Minute
)

// Cache keeps the recently used documents, one version for each name. The zero value is ready for use.
type Cache struct {
	mu      sync.Mutex
	entries map[string]*entry
}

type entry struct {
	// The Cache's mu guards these fields. The expiry runs only while the entry has no user.
	users  int
	expiry *time.Timer

	turn      chan struct{} // full during a build, so that a name has one build at a time; guards what follows
	version   string
	doc       *Document
	buildTime time.Duration // how long doc took to build; the last user reads it without holding turn
}

// Get returns the document with this name and version, and builds it if necessary. Errors are not cached.
func (c *Cache) Get(name, version string, build func() (*Document, error)) (*Document, error) {
	e := c.use(name)
	defer c.release(name, e)
	e.turn <- struct{}{}
	defer func() { <-e.turn }()
	if e.doc == nil || e.version != version {
		e.doc = nil // frees the old document during the build
		began := time.Now()
		doc, err := build()
		if err != nil {
			return nil, err
		}
		e.doc = doc
		e.version = version
		e.buildTime = time.Since(began)
	}
	return e.doc, nil
}

func (c *Cache) use(name string) *entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[string]*entry{}
	}
	e := c.entries[name]
	if e == nil {
		e = &entry{turn: make(chan struct{}, 1)}
		c.entries[name] = e
	}
	e.users++
	if e.expiry != nil {
		e.expiry.Stop()
		e.expiry = nil
	}
	return e
}

func (c *Cache) release(name string, e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.users--
	if e.users > 0 {
		return
	}
	var expiry *time.Timer
	expiry = time.AfterFunc(min(idleLifetime+buildFactor*e.buildTime, maxLifetime), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if e.expiry == expiry { // a user may have come while this function waited for the lock
			delete(c.entries, name)
		}
	})
	e.expiry = expiry
}
