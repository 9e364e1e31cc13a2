package rotation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server/clusterkeys"
)

const (
	// askTimeout bounds the question to one machine, and roundTimeout the questions to all nodes.
	askTimeout, roundTimeout = 5 * time.Second, 20 * time.Second
	// maxAsks is how many nodes are asked at once.
	maxAsks = 64
	// maxBody bounds a request, and a machine's answer, in bytes.
	maxBody = 1 << 20
)

// Wait is one thing that keeps the next phase from beginning.
type Wait struct {
	// For is KIND/NAME.
	For string `json:"for"`
	Why string `json:"why"`
	// Optional says that Step.Force does not wait for it.
	Optional bool `json:"optional,omitempty"`
}

var errTooOld = errors.New("its release cannot rotate keys: upgrade it with holt upgrade")

// finished remembers the nodes that have done a phase, so that a large cluster is asked once and not in every round.
type finished struct {
	mu       sync.Mutex
	revision uint64             // guarded by mu, like nodes
	nodes    map[types.UID]bool // their machines and pods have the keys of that revision
}

func (f *finished) has(revision uint64, node types.UID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.revision == revision && f.nodes[node]
}

func (f *finished) add(revision uint64, node types.UID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.revision != revision {
		f.revision, f.nodes = revision, map[types.UID]bool{}
	}
	f.nodes[node] = true
}

// waits asks all machines to take the keys of v, and lists what is behind. What Step.Force waits for comes first.
func (h *Handler) waits(ctx context.Context, v fsm.View, s State) []Wait {
	secret, _ := v.Get(clusterkeys.Key) // s was read from it
	all := h.controllerWaits(v, secret)
	published := len(all) == 0 // before that, pods would read the old bundle again
	req := join.ProgressRequest{Revision: secret.Revision, Pods: published && (s.Has(CA) || s.Has(Token))}

	var mu sync.Mutex
	var wg sync.WaitGroup
	note := func(more []Wait) {
		mu.Lock()
		defer mu.Unlock()
		all = append(all, more...)
	}
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	for _, m := range h.Members() {
		wg.Go(func() { note(h.serverWaits(ctx, m.Name, m.Address, req)) })
	}
	nodes, slots := slices.Collect(v.List("nodes", "")), make(chan struct{}, maxAsks)
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] }) // silent nodes must not use up every round
	for _, o := range nodes {
		node := o.Value.(*corev1.Node)
		if h.finished.has(req.Revision, node.UID) {
			continue
		}
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			waits := h.nodeWaits(ctx, node, req)
			if note(waits); len(waits) == 0 && published && s.Phase != None { // before a rotation, a node may be downgraded
				h.finished.add(req.Revision, node.UID)
			}
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b Wait) int {
		return cmp.Or(strings.Compare(fmt.Sprint(a.Optional), fmt.Sprint(b.Optional)), strings.Compare(a.For, b.For))
	})
	return all
}

// controllerWaits lists the objects that a controller has not yet changed after the change of the secret.
func (h *Handler) controllerWaits(v fsm.View, secret *fsm.Object) (all []Wait) {
	for _, c := range h.Controllers {
		for _, key := range c.Watches[secret.Resource](v, secret) {
			for _, change := range c.Plan(v, key, time.Now()).Changes {
				name := change.Resource + "/" + change.Object.GetNamespace() + "/" + change.Object.GetName()
				all = append(all, Wait{name, "it has an old CA bundle or token; if that lasts, see whether a webhook refuses the change", true})
			}
		}
	}
	return all
}

func (h *Handler) serverWaits(ctx context.Context, name, address string, req join.ProgressRequest) []Wait {
	progress, err := ask(ctx, h.Forwarder.Transport, "https://"+address, req)
	why := progress.Behind
	if errors.Is(err, errTooOld) {
		why = err.Error()
	} else if err != nil {
		why = fmt.Sprintf("it does not answer (%v): start it, or run: holt member remove %s", err, name)
	}
	if why == "" {
		return nil
	}
	return []Wait{{For: "server/" + name, Why: why}}
}

func (h *Handler) nodeWaits(round context.Context, node *corev1.Node, req join.ProgressRequest) (all []Wait) {
	var progress join.Progress
	base, transport, err := h.Agents.Agent(node)
	if err == nil {
		progress, err = ask(round, transport, base.String(), req)
	}
	name := "node/" + node.Name
	switch {
	case err != nil && round.Err() != nil:
		return []Wait{{For: name, Why: "it will be asked in the next round"}}
	case errors.Is(err, errTooOld):
		return []Wait{{For: name, Why: err.Error()}}
	case err != nil:
		return []Wait{{name, fmt.Sprintf("it does not answer (%v): start it, or run: kubectl delete node %s", err, node.Name), true}}
	case progress.Behind != "":
		return []Wait{{name, progress.Behind, true}}
	}
	for _, pod := range progress.Pods {
		all = append(all, Wait{"pod/" + pod, "its volumes may have an old CA bundle or token; if that lasts, see the log of " + name, true})
	}
	return all
}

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
	switch resp.StatusCode {
	case http.StatusOK:
		err = json.NewDecoder(io.LimitReader(resp.Body, maxBody)).Decode(&p)
		return p, err
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return p, errTooOld
	}
	return p, errors.New(resp.Status)
}
