package rotation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/plaintext"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

const (
	// askTimeout bounds the request to one machine, and roundTimeout the requests to all nodes.
	askTimeout   = 5 * time.Second
	roundTimeout = 20 * time.Second
	// slowUpdate is how long the controllers may take to update their objects before that counts as abnormal.
	slowUpdate = 30 * time.Second
	// maxAsks is how many nodes are asked at once.
	maxAsks = 64
	// maxBody bounds a request, and a machine's answer, in bytes.
	maxBody = 1 << 20
)

// answers remembers each node's last answer in a phase, because one round may be too short for a large cluster.
type answers struct {
	mu       sync.Mutex
	revision uint64 // guarded by mu, like nodes
	nodes    map[types.UID]answer
}

type answer struct {
	asked time.Time // zero if the node was never asked
	waits []holtapi.RotationWait
	final bool // the node and its pods have the keys
}

func (a *answers) get(revision uint64, node types.UID) answer {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.revision != revision {
		return answer{}
	}
	return a.nodes[node]
}

func (a *answers) set(revision uint64, node types.UID, last answer) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.revision != revision {
		a.revision = revision
		a.nodes = map[types.UID]answer{}
	}
	a.nodes[node] = last
}

// phaseClock measures how long this server has been asked about the current keys. The Secret does not record when it changed.
type phaseClock struct {
	mu       sync.Mutex
	revision uint64 // guarded by mu, like began
	began    time.Time
}

// elapsed returns the time since the first call with this revision of the Secret.
func (c *phaseClock) elapsed(revision uint64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.revision != revision {
		c.revision = revision
		c.began = time.Now()
	}
	return time.Since(c.began)
}

// waits asks all machines to switch to the keys of v, and lists everything that is lagging. The required waits, which
// Step.Force cannot skip, come first.
func (h *Handler) waits(ctx context.Context, v fsm.View, s holtapi.RotationState) []holtapi.RotationWait {
	secret, _ := v.Get(clusterkeys.Key) // s was read from it
	all := h.controllerWaits(v, secret)
	published := len(all) == 0 // before that, pods would read the old bundle again
	affectsPods := s.Has(holtapi.KeyCA) || s.Has(holtapi.KeyToken)
	req := join.ProgressRequest{Revision: secret.Revision, Pods: published && affectsPods}

	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	var wg sync.WaitGroup
	members := h.Members()
	ofServers := make([][]holtapi.RotationWait, len(members))
	for i, m := range members {
		wg.Go(func() { ofServers[i] = h.serverWaits(ctx, m.Name, m.Address, req) })
	}
	// Before a rotation no answer is final, because the node may be downgraded.
	ofNodes := h.askNodes(ctx, v, req, published && s.Phase != holtapi.PhaseNone)
	wg.Wait()
	all = slices.Concat(all, slices.Concat(ofServers...), ofNodes)
	slices.SortFunc(all, func(a, b holtapi.RotationWait) int {
		switch {
		case a.Optional == b.Optional:
			return strings.Compare(a.For, b.For)
		case b.Optional:
			return -1
		}
		return 1
	})
	return all
}

// askNodes asks until ctx ends, beginning with the nodes whose answers are oldest. It returns the last answers of all nodes.
func (h *Handler) askNodes(ctx context.Context, v fsm.View, req join.ProgressRequest, final bool) (all []holtapi.RotationWait) {
	last := func(o *fsm.Object) answer { return h.answers.get(req.Revision, o.Value.GetUID()) }
	nodes := slices.SortedFunc(v.List("nodes", ""), func(a, b *fsm.Object) int { return last(a).asked.Compare(last(b).asked) })
	var asks errgroup.Group
	asks.SetLimit(maxAsks)
	for _, o := range nodes {
		if !last(o).final && ctx.Err() == nil {
			asks.Go(func() error {
				waits := h.nodeWaits(ctx, o.Value.(*corev1.Node), req)
				if ctx.Err() == nil {
					h.answers.set(req.Revision, o.Value.GetUID(), answer{asked: time.Now(), waits: waits, final: final && len(waits) == 0})
				}
				return nil
			})
		}
	}
	_ = asks.Wait() // no function fails
	for _, o := range nodes {
		if a := last(o); a.asked.IsZero() {
			all = append(all, holtapi.RotationWait{For: "node/" + o.Name, Why: "its progress has not been checked yet"})
		} else {
			all = append(all, a.waits...)
		}
	}
	return all
}

// controllerWaits lists the objects that a controller has yet to update since the Secret changed.
func (h *Handler) controllerWaits(v fsm.View, secret *fsm.Object) (all []holtapi.RotationWait) {
	why := "it still has an old CA bundle or token"
	if h.clock.elapsed(secret.Revision) >= slowUpdate {
		why += "; the update is taking unusually long, so check whether a webhook is rejecting it"
	}
	for _, c := range h.Controllers {
		for _, key := range c.Watches[secret.Resource](v, secret) {
			for _, change := range c.Plan(v, key, time.Now()).Changes {
				name := change.Resource + "/" + change.Object.GetNamespace() + "/" + change.Object.GetName()
				all = append(all, holtapi.RotationWait{For: name, Why: why, Optional: true})
			}
		}
	}
	return all
}

// serverWaits asks a server for its progress. If the request fails, the rotation waits for that server, with the error as
// the reason.
func (h *Handler) serverWaits(ctx context.Context, name, address string, req join.ProgressRequest) []holtapi.RotationWait {
	progress, err := ask(ctx, h.Servers, "https://"+address, req)
	why := progress.Behind
	if err != nil {
		why = fmt.Sprintf("it is not responding (%v): start it or wait for it; only if it is gone for good, run: holt member remove %s", err, name)
	}
	if why == "" {
		return nil
	}
	return []holtapi.RotationWait{{For: "server/" + name, Why: why}}
}

// nodeWaits asks a node's agent for its progress. If the request fails, it returns a wait with the error as the reason.
func (h *Handler) nodeWaits(ctx context.Context, node *corev1.Node, req join.ProgressRequest) (all []holtapi.RotationWait) {
	var progress join.Progress
	req.Node = node.Name
	base, transport, err := h.Agents.Agent(node)
	if err == nil {
		progress, err = ask(ctx, transport, base.String(), req)
	}
	name := "node/" + node.Name
	switch {
	case err != nil:
		return []holtapi.RotationWait{{For: name, Why: fmt.Sprintf("it is not responding (%s): start it, or run: kubectl delete node %s",
			printable(err.Error()), node.Name), Optional: true}}
	case progress.Behind != "":
		return []holtapi.RotationWait{{For: name,
			Why: fmt.Sprintf("%s; if the machine is gone for good, run: kubectl delete node %s", printable(progress.Behind), node.Name), Optional: true}}
	}
	for _, pod := range progress.Pods {
		all = append(all, holtapi.RotationWait{For: "pod/" + printable(pod),
			Why: "its volumes may have an old CA bundle or token; if this persists, check the log of " + name, Optional: true})
	}
	return all
}

// printable bounds a node's text, and escapes what could control a terminal.
func printable(text string) string { return plaintext.Escape(plaintext.Truncate(text, 400)) }

func ask(ctx context.Context, transport http.RoundTripper, base string, req join.ProgressRequest) (p join.Progress, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	body, err := json.Marshal(req)
	if err != nil {
		return p, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, base+join.PathProgress, bytes.NewReader(body))
	if err != nil {
		return p, err
	}
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return p, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return p, errors.New(resp.Status)
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxBody)).Decode(&p)
	return p, err
}
