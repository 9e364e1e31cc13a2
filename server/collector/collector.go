package collector

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/keyedlock"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	nodes = "nodes"
	// requestTimeout is longer than an agent waits for its site process, so the node's other figures still arrive when that hangs.
	requestTimeout = 5 * time.Second
	// promptTimeout is how long a caller waits for a node while a person or a rollout is waiting for the caller.
	promptTimeout = 3 * time.Second
	// maxConcurrent bounds the nodes that one round waits for at the same time.
	maxConcurrent = 16
)

// Agents provides the way to reach the agent of a node: its base URL and the transport that authenticates both sides.
type Agents interface {
	Agent(node *corev1.Node) (*url.URL, http.RoundTripper, error)
}

// Collector asks the agents on behalf of its subscribers.
type Collector struct {
	ctx    context.Context
	agents Agents
	view   func() fsm.View
	log    *slog.Logger
	// reader is the name of this process at the agents, which remember the counters of its last sample.
	reader string
	// sampling has a lock for each node. An agent would take overlapping samples of one reader for a reset of its counters.
	sampling keyedlock.Set
	// checker names the node that made the last check.
	checker atomic.Pointer[string]

	mu            sync.Mutex // guards what follows, and the backlogs of the subscriptions
	requests      map[requestKey]*request
	subscriptions map[*Subscription]bool
}

// New returns a Collector whose requests stop when ctx is canceled.
func New(ctx context.Context, agents Agents, view func() fsm.View, log *slog.Logger) *Collector {
	return &Collector{ctx: ctx, agents: agents, view: view, log: log, reader: rand.Text(),
		requests: map[requestKey]*request{}, subscriptions: map[*Subscription]bool{}}
}

func (c *Collector) readyNodes() (ready []*corev1.Node) {
	for o := range c.view().List(nodes, "") {
		if node := o.Value.(*corev1.Node); podrules.NodeReady(node) {
			ready = append(ready, node)
		}
	}
	return ready
}

// askEach calls ask concurrently for the nodes. A node that fails does not stop the others, and only the first error is logged.
func (c *Collector) askEach(all []*corev1.Node, ask func(*corev1.Node) error) {
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	for _, node := range all {
		group.Go(func() error { return ask(node) })
	}
	c.logFailure(group.Wait())
}

func (c *Collector) logFailure(err error) {
	if err != nil {
		c.log.Debug("cannot get the measurements of some nodes", "error", err)
	}
}
