package proxy

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/linux/fdstore"
)

// handoverFormat must be incremented if an older proxy would misread a Handover. Added fields need no new format.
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

// descriptors returns a pointer to each descriptor field. In the JSON form, these fields hold indexes into the bundle.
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

// ParseHandover decodes a bundle that HandOver has created. It takes ownership of the descriptors, and closes them on
// failure.
func ParseHandover(b fdstore.Bundle) (*Handover, error) {
	h := &Handover{}
	if err := json.Unmarshal(b.Data, h); err != nil {
		b.Close()
		return nil, fmt.Errorf("proxy: the previous agent's sockets are not in handover format %d: %w", handoverFormat, err)
	}
	if h.Format != handoverFormat {
		b.Close()
		return nil, fmt.Errorf("proxy: the previous agent's sockets are not in handover format %d", handoverFormat)
	}
	rest := fdstore.Bundle{FDs: slices.Clone(b.FDs)}
	for _, fd := range h.descriptors() {
		i := *fd
		if i < 0 || i >= len(rest.FDs) || rest.FDs[i] < 0 {
			b.Close()
			return nil, fmt.Errorf("proxy: socket %d is missing from the handover", i)
		}
		*fd = rest.FDs[i]
		rest.FDs[i] = -1
	}
	rest.Close() // a later release may hand over more
	return h, nil
}

// HandOver stops the proxy like Close, but returns its sockets. The kernel queues their traffic until the next proxy has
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

// HoldLocal makes new clients of UpdateLocal's addresses wait for the next proxy instead of being served.
func (p *Proxy) HoldLocal() { p.holdsLocal.Store(true) }

// Resume starts to serve the clients that have been waiting since the previous proxy stopped. Call it once all routes are
// known.
func (p *Proxy) Resume() {
	p.updating.Lock()
	defer p.updating.Unlock()
	adoptAffinities(p.services, p.inheritedAffinities)
	p.inheritedStats = nil
	p.inheritedAffinities = nil
	p.resume()
}

// stop shuts down the goroutines, and collects the sockets. A second call finds no sockets.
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
