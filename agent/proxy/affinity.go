package proxy

import (
	"net/netip"
	"sync"
	"time"
)

// affinityMost bounds the clients that one frontend remembers.
const affinityMost = 1 << 16

// affinity remembers which backend a client had last. Its methods may be called concurrently.
type affinity struct {
	mu      sync.Mutex
	clients map[netip.Addr]choice // guarded by mu
}

type choice struct {
	Backend netip.AddrPort `json:"backend"`
	Used    time.Time      `json:"used"`
}

// get returns the client's backend if it was used within ttl.
func (a *affinity) get(client netip.Addr, ttl time.Duration) (netip.AddrPort, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c, ok := a.clients[client]
	return c.Backend, ok && time.Since(c.Used) < ttl
}

// put notes the client's backend. When there are too many clients it forgets the expired and, if these are few, others: an
// eighth at once, since each time costs a look at all.
func (a *affinity) put(client netip.Addr, backend netip.AddrPort, ttl time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.clients == nil {
		a.clients = map[netip.Addr]choice{}
	}
	if _, known := a.clients[client]; !known && len(a.clients) >= affinityMost {
		for addr, c := range a.clients {
			if time.Since(c.Used) >= ttl {
				delete(a.clients, addr)
			}
		}
		for addr := range a.clients {
			if len(a.clients) <= affinityMost*7/8 {
				break
			}
			delete(a.clients, addr)
		}
	}
	a.clients[client] = choice{Backend: backend, Used: time.Now()}
}
