package httpproxy

import (
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	maxIdle            = 1024 // connections to one endpoint
	backendIdleTimeout = 30 * time.Second
)

// pool holds the idle connections of an endpoint.
type pool struct {
	share      *share
	mu         sync.Mutex
	closed     bool
	idle       []*backendConn // the oldest first
	sweeper    *time.Timer    // set while a sweep is due
	transports map[transportKey]*http.Transport
}

func (p *pool) setIdle(idle []*backendConn) {
	p.share.idle.Add(int64(len(idle) - len(p.idle)))
	p.idle = idle
}

// take returns the most recently used connection, or nil.
func (p *pool) take(tlsID string) *backendConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i, c := range slices.Backward(p.idle) {
		if c.tlsID == tlsID {
			p.setIdle(slices.Delete(p.idle, i, i+1))
			return c
		}
	}
	return nil
}

func (p *pool) put(c *backendConn) {
	c.idleSince = time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) >= maxIdle || p.share.idle.Load() >= maxIdleOfNamespace {
		c.close()
		return
	}
	p.setIdle(append(p.idle, c))
	if p.sweeper == nil {
		p.sweeper = time.AfterFunc(backendIdleTimeout, p.sweep)
	}
}

func (p *pool) sweep() {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := 0
	for old < len(p.idle) && time.Since(p.idle[old].idleSince) >= backendIdleTimeout {
		p.idle[old].close()
		old++
	}
	p.setIdle(slices.Delete(p.idle, 0, old))
	if len(p.idle) == 0 {
		p.sweeper = nil
	} else {
		p.sweeper.Reset(backendIdleTimeout / 2)
	}
}

func (p *pool) transport(key transportKey, create func() *http.Transport) *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.transports == nil {
		p.transports = map[transportKey]*http.Transport{}
	}
	if p.transports[key] == nil {
		p.transports[key] = create()
	}
	return p.transports[key]
}

// close closes the idle connections. Busy connections are closed after their requests.
func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		c.close()
	}
	for _, t := range p.transports {
		go t.CloseIdleConnections() // TLS may wait for the backend
	}
	if p.sweeper != nil {
		p.sweeper.Stop()
	}
	p.closed = true
	p.setIdle(nil)
}
