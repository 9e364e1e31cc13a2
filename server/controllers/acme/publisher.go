package acme

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/acmechallenge"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/objects/acmestate"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

const (
	// confirmTimeout is longer than the cluster needs to notice a dead node.
	confirmTimeout = time.Minute
	// nodeTimeout bounds one request to a node. The list of serving nodes is read again after it.
	nodeTimeout   = 2 * time.Second
	parallelNodes = 64
	// openTimeout gives the nodes time to open their ports for the cluster's first site.
	openTimeout = 10 * time.Second
)

var errNoNode = obstacle{"NoServingNode", "No node serves Ingresses or Gateways, so the CA's challenge cannot be answered. Run holt status."}

// ChallengeFeed sends the challenges to the nodes that serve sites.
func ChallengeFeed() sitefeed.Source {
	return sitefeed.Source{Select: func(_ fsm.View, add sitefeed.Add) {
		add(acmestate.SystemKey(acmechallenge.SecretName), feed.Whole)
	}}
}

// publisher maintains the Secret that nodes answer challenges from. Each entry is named after its order's record.
type publisher struct {
	secrets secrets
	serving func(fsm.View) []*corev1.Node
	confirm func(ctx context.Context, node *corev1.Node, revision uint64) error
	mu      sync.Mutex // serializes the writes
}

// publish stores the challenges, and waits until all serving nodes are ready to answer them.
func (p *publisher) publish(ctx context.Context, name string, challenges []acmechallenge.Challenge) error {
	entry, err := json.Marshal(challenges)
	if err != nil {
		return err
	}
	err = p.edit(ctx, func(entries map[string][]byte) {
		maps.DeleteFunc(entries, func(_ string, other []byte) bool { return collides(other, challenges) })
		entries[name] = entry
	})
	if err != nil {
		return err
	}
	stored := p.secrets.get(acmestate.SystemKey(acmechallenge.SecretName))
	if stored == nil {
		return obstacle{"NotStored", "Something other than Holt deleted the Secret that stores the ACME challenges."}
	}
	return p.awaitNodes(ctx, stored.Revision)
}

// collides reports whether an entry is damaged, or has a TLS-ALPN challenge for one of the same hosts. A host can only
// present one such challenge at a time.
func collides(entry []byte, challenges []acmechallenge.Challenge) bool {
	var others []acmechallenge.Challenge
	if err := json.Unmarshal(entry, &others); err != nil {
		return true
	}
	return slices.ContainsFunc(others, func(other acmechallenge.Challenge) bool {
		sameHost := func(c acmechallenge.Challenge) bool { return c.Host == other.Host }
		return other.Type == acmechallenge.ALPN && slices.ContainsFunc(challenges, sameHost)
	})
}

// prune withdraws the challenges of the orders that have ended.
func (p *publisher) prune(ctx context.Context) error {
	return p.edit(ctx, func(entries map[string][]byte) {
		maps.DeleteFunc(entries, func(name string, _ []byte) bool {
			return acmestate.Decode(p.secrets.get(acmestate.SystemKey(name))).Order.URL == ""
		})
	})
}

func (p *publisher) edit(ctx context.Context, change func(entries map[string][]byte)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := acmestate.SystemKey(acmechallenge.SecretName)
	s := editable(key, p.secrets.get(key), corev1.SecretTypeOpaque)
	before := maps.Clone(s.Data)
	change(s.Data)
	if maps.EqualFunc(before, s.Data, slices.Equal) {
		return nil
	}
	return p.secrets.put(ctx, s)
}

func (p *publisher) awaitAnyNode(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	for len(p.serving(p.secrets.view())) == 0 {
		if !sleep.For(ctx, pollInterval) {
			return errNoNode
		}
	}
	return nil
}

// awaitNodes waits until every serving node has confirmed the revision. It reads the list of nodes again in each round,
// so it stops waiting for a node that dies and starts waiting for one that joins.
func (p *publisher) awaitNodes(ctx context.Context, revision uint64) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	var confirmed sync.Map
	for {
		nodes := p.serving(p.secrets.view())
		if len(nodes) == 0 {
			return errNoNode
		}
		var group errgroup.Group
		group.SetLimit(parallelNodes)
		asked := false
		for _, node := range nodes {
			if _, done := confirmed.Load(node.Name); done {
				continue
			}
			asked = true
			group.Go(func() error {
				ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
				defer cancel()
				if err := p.confirm(ctx, node, revision); err != nil {
					return obstacle{"NodeUnreachable", fmt.Sprintf("The node %s did not confirm the challenge: %s. "+
						"Check that the servers can reach the agent's port on that node.", node.Name, describe(err))}
				}
				confirmed.Store(node.Name, true)
				return nil
			})
		}
		err := group.Wait()
		if !asked {
			return nil // every node has confirmed
		}
		// Nodes that failed are asked again. Their error is returned only when time is up or ctx is canceled.
		if err != nil && !sleep.For(ctx, pollInterval) {
			return err
		}
	}
}
