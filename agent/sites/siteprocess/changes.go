package siteprocess

import (
	"bytes"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/sites/routing"
)

// sentState is what has been sent to one child. The zero value is that of a new child.
type sentState struct {
	state     State
	tables    tableEncoder
	endpoints map[routing.EndpointsKey][]netip.AddrPort
	marks     map[types.NamespacedName]appsleep.Mark
	listeners map[uint16]*listener
	silence   silence.Nodes
}

// changes bring a child to a version of the Supervisor.
type changes struct {
	version   uint64
	update    update
	listeners map[uint16]int // copies of the new listeners
}

func (c *changes) closeListeners() {
	for _, fd := range c.listeners {
		closeFD(fd)
	}
}

func (u *update) empty() bool {
	return u.Table == nil && u.Silence == nil && len(u.Endpoints)+len(u.Marks)+len(u.ClosedPorts) == 0
}

// advance returns the changes since its last call. After an error the child must be replaced. Even then, the caller must
// call closeListeners on the changes.
func (sent *sentState) advance(s *Supervisor) (c changes, err error) {
	s.mu.Lock()
	state := s.state
	stale := map[routing.EndpointsKey][]netip.AddrPort{}
	if sent.endpoints == nil {
		sent.endpoints = map[routing.EndpointsKey][]netip.AddrPort{}
		stale = maps.Clone(s.endpoints) // a new child needs all endpoints
	}
	for key := range s.stale {
		stale[key] = s.endpoints[key]
	}
	clear(s.stale)
	c.update.Marks = changed(sent.marks, s.marks, func(a, b appsleep.Mark) bool { return a == b })
	if len(c.update.Marks) > 0 {
		sent.marks = maps.Clone(s.marks)
	}
	if !slices.Equal(sent.silence, s.silence) {
		sent.silence = s.silence
		c.update.Silence = new(append(silence.Nodes{}, s.silence...)) // a nil list would arrive as no change
	}
	c.version = s.version
	err = sent.advanceListeners(s.listeners, &c) // an error skips the table below, and is returned
	s.mu.Unlock()

	u := &c.update
	u.Endpoints = sent.advanceEndpoints(stale, s.cfg.Permits)
	if err == nil && state.Table != sent.state.Table {
		u.Settings = state.Settings
		u.Challenges = state.Challenges
		u.Users = changed(sent.state.Users, state.Users, bytes.Equal)
		u.Certificates = changed(sent.state.Certificates, state.Certificates, func(a, b KeyPair) bool {
			return bytes.Equal(a.Certificate, b.Certificate) && bytes.Equal(a.Key, b.Key)
		})
		u.Table, err = sent.tables.encode(state.Table)
		sent.state = state
	}
	return c, err
}

// advanceListeners adds the ports to close and copies of the new listeners to c. If a copy fails, it goes on with the other
// ports, and returns all errors together.
func (sent *sentState) advanceListeners(current map[uint16]*listener, c *changes) (errs error) {
	c.listeners = map[uint16]int{}
	for port, l := range changed(sent.listeners, current, func(a, b *listener) bool { return a == b }) {
		if sent.listeners[port] != nil {
			c.update.ClosedPorts = append(c.update.ClosedPorts, port)
		}
		if l != nil {
			fd, err := copyFD(l.fd)
			c.listeners[port] = fd
			errs = errors.Join(errs, err)
		}
	}
	sent.listeners = maps.Clone(current)
	return errs
}

// advanceEndpoints turns the stale entries into the permitted endpoints that have changed.
func (sent *sentState) advanceEndpoints(stale map[routing.EndpointsKey][]netip.AddrPort,
	permits func(netip.AddrPort) bool) map[routing.EndpointsKey][]netip.AddrPort {
	for key, all := range stale {
		addrs := slices.DeleteFunc(slices.Clone(all), func(addr netip.AddrPort) bool { return !permits(addr) })
		if slices.Equal(addrs, sent.endpoints[key]) {
			delete(stale, key)
			continue
		}
		stale[key] = addrs
		sent.endpoints[key] = addrs
		if len(addrs) == 0 {
			delete(sent.endpoints, key)
		}
	}
	return stale
}

// changed returns the entries that are new or differ, and the zero value for each removed key.
func changed[K comparable, V any](old, current map[K]V, equal func(a, b V) bool) map[K]V {
	out := map[K]V{}
	for key, value := range current {
		if before, ok := old[key]; !ok || !equal(before, value) {
			out[key] = value
		}
	}
	for key := range old {
		if _, ok := current[key]; !ok {
			out[key] = *new(V)
		}
	}
	return out
}
