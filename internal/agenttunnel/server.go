package agenttunnel

import (
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/yamux"
)

const (
	// aliveWithin is how long data from an agent proves that it is alive. Its tunnel may have closed since, so that a quick
	// restart goes unnoticed, as it does in gossip.
	aliveWithin = 5 * time.Second
	// MissingAfter is how long a node has been silent when Missing reports it. That outlasts the restart of an agent or a router.
	MissingAfter = 30 * time.Second
	// maxTunnels is how many tunnels of one node stay open. A node has several if it knows a server by several names.
	maxTunnels = 8
)

// ErrNoTunnel is the error of a dial to a node that has no open tunnel.
var ErrNoTunnel = errors.New("its agent has no tunnel to this server; check that the agent is running and can reach every server")

// TellAddress serves a connection of AddressProtocol, and closes it.
func TellAddress(conn net.Conn) {
	defer conn.Close()
	from, _ := netip.ParseAddrPort(conn.RemoteAddr().String()) // a TCP address always parses
	// After a failure the agent gets no address, which it reports.
	if conn.SetWriteDeadline(time.Now().Add(dialTimeout)) == nil {
		_, _ = io.WriteString(conn, from.Addr().Unmap().String())
	}
}

type tunnel struct {
	conn    *watchedConn
	session *yamux.Session
}

// Hub holds the tunnels that end at one server. The zero value is ready for use.
type Hub struct {
	mu      sync.Mutex
	tunnels map[string][]tunnel // by node, the newest last
}

// Serve makes a connection of Protocol available to Dial, until it breaks or ctx is canceled. The caller has verified that it
// comes from that node. Serve closes it.
func (h *Hub) Serve(ctx context.Context, node string, conn net.Conn) {
	defer conn.Close()
	watched := watch(conn)
	session, err := yamux.Client(watched, sessionConfig())
	if err != nil { // only for an invalid configuration
		return
	}
	defer session.Close()
	for _, surplus := range h.add(node, tunnel{watched, session}) {
		surplus.session.Close()
	}
	// An agent opens no streams. If one does, the tunnel is closed, because the streams' unread data would fill the memory.
	_, _ = session.AcceptStreamWithContext(ctx)
}

// add also forgets the tunnels that no longer prove anything. It returns those of the node that are too many.
func (h *Hub) add(node string, t tunnel) (surplus []tunnel) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.tunnels == nil {
		h.tunnels = map[string][]tunnel{}
	}
	isGone := func(t tunnel) bool { return t.session.IsClosed() && t.conn.silence() > MissingAfter }
	maps.DeleteFunc(h.tunnels, func(_ string, all []tunnel) bool {
		return !slices.ContainsFunc(all, func(t tunnel) bool { return !isGone(t) })
	})
	open := slices.DeleteFunc(slices.Clone(h.tunnels[node]), func(t tunnel) bool { return t.session.IsClosed() })
	open = append(open, t)
	first := max(0, len(open)-maxTunnels)
	h.tunnels[node] = open[first:]
	return open[:first]
}

func (h *Hub) of(node string) []tunnel {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tunnels[node]
}

// Dial opens a stream to a node's agent, through the tunnel from which data has arrived most recently.
func (h *Hub) Dial(node string) (net.Conn, error) {
	var best *tunnel
	for _, t := range h.of(node) {
		if !t.session.IsClosed() && (best == nil || t.conn.silence() < best.conn.silence()) {
			best = &t
		}
	}
	if best == nil || best.conn.silence() > aliveWithin {
		return nil, ErrNoTunnel
	}
	conn, err := best.session.Open()
	if err != nil {
		return nil, err
	}
	return &stream{Conn: conn}, nil
}

// Alive reports whether data has recently arrived through a tunnel of the node.
func (h *Hub) Alive(node string) bool {
	return slices.ContainsFunc(h.of(node), func(t tunnel) bool { return t.conn.silence() < aliveWithin })
}

// Missing reports whether no data has arrived from the node for MissingAfter, or ever.
func (h *Hub) Missing(node string) bool {
	return !slices.ContainsFunc(h.of(node), func(t tunnel) bool { return t.conn.silence() < MissingAfter })
}

// Nodes returns the names of the nodes that are Alive.
func (h *Hub) Nodes() []string {
	h.mu.Lock()
	names := slices.Collect(maps.Keys(h.tunnels))
	h.mu.Unlock()
	return slices.DeleteFunc(names, func(node string) bool { return !h.Alive(node) })
}
