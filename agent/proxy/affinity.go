package proxy

import (
	"net/netip"
	"sync"
	"time"
)

// maxAffinityClients bounds the clients that one frontend remembers.
const maxAffinityClients = 1 << 16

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

// put records the client's backend. When the map is full, it deletes the expired clients, and then arbitrary ones until
// an eighth of the map is free. It frees that much at once because every cleanup scans the whole map.
func (a *affinity) put(client netip.Addr, backend netip.AddrPort, ttl time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.clients == nil {
		a.clients = map[netip.Addr]choice{}
	}
	if _, known := a.clients[client]; !known && len(a.clients) >= maxAffinityClients {
		for addr, c := range a.clients {
			if time.Since(c.Used) >= ttl {
				delete(a.clients, addr)
			}
		}
		for addr := range a.clients {
			if len(a.clients) <= maxAffinityClients*7/8 {
				break
			}
			delete(a.clients, addr)
		}
	}
	a.clients[client] = choice{Backend: backend, Used: time.Now()}
}
