package proxy

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/linux/fdstore"
)

// handoverFormat must rise if an older proxy would misread a Handover. Added fields need no new format.
const handoverFormat = 1

// Handover holds the sockets of a stopped proxy for the next proxy. Its JSON passes between releases.
type Handover struct {
	Format    int              `json:"format"`
	Listeners []handedListener `json:"listeners"`
	Conns     []handedConn     `json:"conns"`
	// Clients have no backend yet, and none of their bytes has been read.
	Clients    []handedClient   `json:"clients"`
	Sessions   []handedSession  `json:"sessions"`
	Queries    []handedQuery    `json:"queries"`
	Affinities []handedAffinity `json:"affinities"`
}

type handedListener struct {
	FD       int            `json:"fd"`
	Protocol protocol       `json:"protocol"`
	Addr     netip.AddrPort `json:"addr"`
}

// descriptors points to all descriptors. In JSON they are indexes into the bundle.
func (h *Handover) descriptors() (all []*int) {
	for i := range h.Listeners {
		all = append(all, &h.Listeners[i].FD)
	}
	for i := range h.Conns {
		all = append(all, &h.Conns[i].Client.FD, &h.Conns[i].Backend.FD)
	}
	for i := range h.Clients {
		all = append(all, &h.Clients[i].FD)
	}
	for i := range h.Sessions {
		all = append(all, &h.Sessions[i].FD)
	}
	return all
}

// Close resets the connections that no proxy has taken. h may be nil.
func (h *Handover) Close() {
	if h == nil {
		return
	}
	for _, fd := range h.descriptors() {
		closeFD(*fd)
	}
	*h = Handover{}
}

// ParseHandover takes over a bundle of HandOver, also if it fails.
func ParseHandover(b fdstore.Bundle) (*Handover, error) {
	h := &Handover{}
	if err := json.Unmarshal(b.Data, h); err != nil || h.Format != handoverFormat {
		b.Close()
		return nil, fmt.Errorf("proxy: the handed sockets are not in the format %d", handoverFormat)
	}
	rest := fdstore.Bundle{FDs: slices.Clone(b.FDs)}
	for _, fd := range h.descriptors() {
		i := *fd
		if i < 0 || i >= len(rest.FDs) || rest.FDs[i] < 0 {
			b.Close()
			return nil, fmt.Errorf("proxy: the handed socket %d is missing", i)
		}
		*fd, rest.FDs[i] = rest.FDs[i], -1
	}
	rest.Close() // a later release may hand over more
	return h, nil
}

// HandOver ends the proxy like Close, but returns its sockets. The kernel queues their traffic until the next proxy has
// them. If the bundle reaches no proxy, its connections are reset.
func (p *Proxy) HandOver() fdstore.Bundle {
	h := p.stop()
	var b fdstore.Bundle
	for i, fd := range h.descriptors() {
		b.FDs = append(b.FDs, *fd)
		*fd = i
	}
	b.Data, _ = json.Marshal(h) // all types can be encoded
	return b
}

// HoldLocal keeps new clients of UpdateLocal's addresses for the next proxy.
func (p *Proxy) HoldLocal() { p.holdsLocal.Store(true) }

// Resume lets in the clients that have waited since Config.Inherited was made. Call it once all routes are known.
func (p *Proxy) Resume() {
	p.updating.Lock()
	defer p.updating.Unlock()
	adoptAffinities(p.services, p.inheritedAffinities)
	p.inheritedStats = nil
	p.inheritedAffinities = nil
	p.resume()
}

// stop ends the goroutines, and collects the sockets. A second call finds no sockets.
func (p *Proxy) stop() *Handover {
	p.stopHolding()
	p.cancel()
	p.tasks.Wait()
	p.updating.Lock()
	defer p.updating.Unlock()
	h := &Handover{Format: handoverFormat, Affinities: append(releaseAffinities(p.services), p.inheritedAffinities...)}
	for _, l := range p.loops {
		releaseLoop(l, h)
	}
	for _, u := range p.relays {
		releaseRelay(u, h)
	}
	p.loops = nil
	p.relays = nil
	return h
}

// take removes the matching elements from a list, and returns them.
func take[T any](list *[]T, matches func(T) bool) (taken []T) {
	*list = slices.DeleteFunc(*list, func(e T) bool {
		if matches(e) {
			taken = append(taken, e)
			return true
		}
		return false
	})
	return taken
}
