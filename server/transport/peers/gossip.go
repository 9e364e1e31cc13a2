//go:build linux

package peers

import (
	"context"
	"crypto/x509"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/agenttunnel"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/transport/listener"
)

const (
	// heardWithin is how long a packet from an agent counts as proof that it is alive. An idle agent pings its server every
	// second. Gossip takes longer than this to declare a node dead, so this check does not delay the detection.
	heardWithin = 2400 * time.Millisecond
	// heardTimeout is how long the leader waits for other servers: as long as for the ping that it sends meanwhile.
	heardTimeout = 250 * time.Millisecond
	// heardClaim, followed by a node's name, is the question on the wire.
	heardClaim = "heard "
)

// ServerAlive returns a function that reports whether gossip knows a live server of this name.
func ServerAlive(pool *gossip.Pool) func(name string) bool {
	return func(name string) bool { return pool.Alive(gossip.MemberName(pki.RoleServer, name)) }
}

// AgentPool shows the agents to the node controllers: through gossip, and through their connections to the servers.
type AgentPool struct {
	pool     *gossip.Pool
	contacts *listener.Contacts
	raft     *consensus.Server
	tunnels  *agenttunnel.Hub
}

// NewAgentPool returns the pool. From then on, this server answers the leader's questions about which agents it has heard
// from.
func NewAgentPool(pool *gossip.Pool, raft *consensus.Server, tunnels *agenttunnel.Hub) AgentPool {
	contacts := listener.NewContacts(func(c *x509.Certificate) (string, bool) { return auth.FromCertificate(c).NodeName() })
	pool.Answer(func(claim string) bool {
		node, ok := strings.CutPrefix(claim, heardClaim)
		return ok && contacts.Heard(node, heardWithin)
	})
	return AgentPool{pool, contacts, raft, tunnels}
}

// Track follows the agents' connections to this server. It is the ConnState of the API's HTTP server.
func (p AgentPool) Track(conn net.Conn, state http.ConnState) { p.contacts.Track(conn, state) }

// Agents lists the agents that gossip considers alive, and those of outside nodes whose tunnels to this server are alive.
func (p AgentPool) Agents() []string {
	return append(p.pool.Names(pki.RoleAgent), p.tunnels.Nodes()...)
}

// Ping reports whether the node's agent answers the pings of its tunnel, or a ping of gossip.
func (p AgentPool) Ping(node string) bool {
	return p.tunnels.Alive(node) || p.pool.Ping(gossip.MemberName(pki.RoleAgent, node))
}

// WithoutAPI lists the agents that say in gossip that they reach no server.
func (p AgentPool) WithoutAPI() []string { return p.pool.WithNote(pki.RoleAgent, nodenet.NoAPINote) }

// Changed returns a channel that is closed at the next change in gossip.
func (p AgentPool) Changed() <-chan struct{} { return p.pool.Changed() }

// Heard reports whether any server has recently received a packet from the node's agent.
func (p AgentPool) Heard(node string) bool {
	if p.contacts.Heard(node, heardWithin) {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), heardTimeout)
	defer cancel()
	var heard atomic.Bool
	var wg sync.WaitGroup
	for _, m := range p.raft.Members() {
		wg.Go(func() {
			if p.pool.Confirm(ctx, gossip.MemberName(pki.RoleServer, m.Name), heardClaim+node) {
				heard.Store(true)
				cancel()
			}
		})
	}
	wg.Wait()
	return heard.Load()
}

// Confirm asks the witness's agent to confirm the claim. It is a fence.Confirm.
func (p AgentPool) Confirm(ctx context.Context, witness, claim string) bool {
	return p.pool.Confirm(ctx, gossip.MemberName(pki.RoleAgent, witness), claim)
}
