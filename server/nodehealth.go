package server

import (
	"context"
	"crypto/x509"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
	"github.com/holt-project/holt/server/listener"
)

const (
	// heardWithin is how long a packet of an agent shows that it lives. An idle agent pings its server every second.
	// Gossip takes longer than this to give a node up, so a dead node is not noticed later.
	heardWithin = 2400 * time.Millisecond
	// heardTimeout is how long the leader waits for other servers: as long as for the ping that it sends meanwhile.
	heardTimeout = 250 * time.Millisecond
	// heardClaim, followed by a node's name, is the question on the wire.
	heardClaim = "heard "
)

// agentPool shows the agents to the node controllers: through gossip, and through their connections to the servers.
type agentPool struct {
	pool     *gossip.Pool
	contacts *listener.Contacts
	raft     *consensus.Server
}

// newAgentPool also answers the leader's questions from now on.
func newAgentPool(pool *gossip.Pool, raft *consensus.Server) agentPool {
	contacts := listener.NewContacts(func(c *x509.Certificate) (string, bool) { return auth.FromCertificate(c).NodeName() })
	pool.Answer(func(claim string) bool {
		node, ok := strings.CutPrefix(claim, heardClaim)
		return ok && contacts.Heard(node, heardWithin)
	})
	return agentPool{pool, contacts, raft}
}

func (p agentPool) Agents() []string { return p.pool.Names(pki.RoleAgent) }

func (p agentPool) Ping(node string) bool { return p.pool.Ping(gossip.MemberName(pki.RoleAgent, node)) }

func (p agentPool) Changed() <-chan struct{} { return p.pool.Changed() }

func (p agentPool) Heard(node string) bool {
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

// confirm is a fence.Confirm.
func (p agentPool) confirm(ctx context.Context, witness, claim string) bool {
	return p.pool.Confirm(ctx, gossip.MemberName(pki.RoleAgent, witness), claim)
}

// fencingSupport asks all servers whether they know the rules of this build.
func (p agentPool) fencingSupport(ctx context.Context) nodelifecycle.Support {
	support := nodelifecycle.AllKnow
	for _, m := range p.raft.Group().Observe(ctx) {
		if m.Health == nil {
			support = nodelifecycle.Undecided
		} else if !m.Health.Knows(consensus.FencingWitnesses) {
			return nodelifecycle.OlderServer
		}
	}
	return support
}
