package hollow

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/e2e/bench/peers/work"
)

const (
	// Renewal is how often a large cluster has each Lease renewed, so that Leases are not all it does.
	Renewal = 20 * time.Second
	// zones is how many the nodes are spread over.
	zones = 10
	// queue holds all pods that can be waiting for their status.
	queue = 1 << 17
)

// Nodes are nodes without a machine.
type Nodes struct {
	clients []*work.Client
	count   int
	renewal time.Duration
	pending chan pod
	end     context.CancelCauseFunc
	ctx     context.Context
	wg      sync.WaitGroup

	bound, running, gone atomic.Int64
}

// errStopped is the cause of a proper end.
var errStopped = errors.New("stopped")

// Start registers count nodes and waits until the cluster lets pods onto all of them. Its caller calls Stop.
func Start(ctx context.Context, clients []*work.Client, count int, renewal time.Duration) (*Nodes, error) {
	n := &Nodes{clients: clients, count: count, renewal: renewal, pending: make(chan pod, queue)}
	n.ctx, n.end = context.WithCancelCause(ctx)
	n.wg.Go(func() { n.stopFor(n.watch()) })
	for i, c := range clients {
		n.wg.Go(func() { n.stopFor(n.keep(c, i)) })
		n.wg.Go(func() { n.stopFor(n.report(c)) })
	}
	if err := n.awaitOpen(ctx); err != nil {
		return nil, errors.Join(err, n.Stop())
	}
	return n, nil
}

// Stop ends the nodes' work, and returns what had ended it before.
func (n *Nodes) Stop() error {
	n.end(errStopped)
	n.wg.Wait()
	if err := context.Cause(n.ctx); !errors.Is(err, errStopped) {
		return err
	}
	return nil
}

func (n *Nodes) stopFor(err error) {
	if err != nil {
		n.end(err)
	}
}

// Count is how many nodes there are.
func (n *Nodes) Count() int { return n.count }

// Bound counts the pods that were seen to have a node.
func (n *Nodes) Bound() int64 { return n.bound.Load() }

// Running counts the pods that run, as far as the API knows.
func (n *Nodes) Running() int64 { return n.running.Load() }

// Gone counts the pods that were removed.
func (n *Nodes) Gone() int64 { return n.gone.Load() }

// Await waits until count returns want, or the nodes fail.
func (n *Nodes) Await(ctx context.Context, count func() int64, want int64) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for count() < want {
		select {
		case <-tick.C:
		case <-n.ctx.Done():
			return context.Cause(n.ctx)
		case <-ctx.Done():
			return fmt.Errorf("%d pods of %d: %w", count(), want, ctx.Err())
		}
	}
	return nil
}

// keep registers one client's nodes, and renews their Leases from then on: those of the first are due before the last is
// there.
func (n *Nodes) keep(c *work.Client, first int) error {
	type lease struct {
		node int
		due  time.Time
	}
	var leases []lease // the next that is due first
	for next := first; ; {
		node := next
		var requests []work.Request
		switch {
		case len(leases) > 0 && !time.Now().Before(leases[0].due):
			node = leases[0].node
			leases = leases[1:]
			requests = []work.Request{renew(node, n.renewal)}
		case next < n.count:
			next += len(n.clients)
			requests = []work.Request{register(node), begin(node, n.renewal)}
		case len(leases) == 0:
			return nil
		default:
			select {
			case <-time.After(time.Until(leases[0].due)):
				continue
			case <-n.ctx.Done():
				return nil
			}
		}
		for _, r := range requests {
			if _, err := c.Do(n.ctx, r); err != nil {
				return err
			}
		}
		leases = append(leases, lease{node, time.Now().Add(n.renewal)})
	}
}

// awaitOpen waits until no node has a taint.
func (n *Nodes) awaitOpen(ctx context.Context) error {
	for {
		closed, err := n.closed(ctx)
		if err != nil || closed == 0 {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-n.ctx.Done():
			return context.Cause(n.ctx)
		}
	}
}

// closed counts the nodes that are not there or take no pods.
func (n *Nodes) closed(ctx context.Context) (int, error) {
	body, err := n.clients[0].Open(ctx, work.Request{Method: http.MethodGet, Path: nodesPath})
	if err != nil {
		return 0, err
	}
	defer func() { _ = body.Close() }()
	var list struct {
		Items []struct {
			Spec struct{ Taints []struct{ Key string } }
		}
	}
	if err := json.NewDecoder(body).Decode(&list); err != nil {
		return 0, err
	}
	open := 0
	for _, node := range list.Items {
		if len(node.Spec.Taints) == 0 {
			open++
		}
	}
	return n.count - open, nil
}
