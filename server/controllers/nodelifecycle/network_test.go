package nodelifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	agent "github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
)

const (
	// leader stands for the Raft leader among the nodes' numbers.
	leader = -1
	step   = 500 * time.Millisecond
)

// weather is how the network is for a while.
type weather struct {
	noLeader bool
	// cut has the pairs in which the first gets no answer from the second.
	cut map[[2]int]bool
	// lag is how far each node's cache is behind, and delay how long an answer travels.
	lag   map[int]time.Duration
	delay time.Duration
}

// network runs the agents' real fences against the real controller, in virtual time. Node i has the fenced pod i. The
// leader gives up a node as soon as it does not answer, which is harsher than gossip.
type network struct {
	*ct.Cluster
	ctx   context.Context
	nodes int
	boot  time.Time
	loop  *ct.Loop

	mu      sync.Mutex // guards what follows
	weather weather
	history []fsm.View      // one view for each step
	cached  []int           // each node's place in history
	dies    []time.Duration // each pod's deadline
}

// withNetwork calls test with a calm cluster whose pods run.
func withNetwork(t *testing.T, nodes int, test func(*network)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		n := &network{Cluster: ct.New(t), ctx: ctx, nodes: nodes, boot: time.Now().Add(-time.Hour),
			cached: make([]int, nodes), dies: make([]time.Duration, nodes)}
		for i := range nodes {
			node := ct.Node(fmt.Sprint(i), 10, time.Now())
			pod := ct.Pod(fmt.Sprint(i), nil)
			node.Annotations = map[string]string{fence.Annotation: fence.Version}
			pod.Spec.NodeName = node.Name
			pod.OwnerReferences = controlledBy("apps/v1", "StatefulSet")
			n.Create(node, pod)
			n.dies[i] = n.now() + 10*time.Second
		}
		n.history = []fsm.View{n.Store.View()}
		var agents sync.WaitGroup
		for i := range nodes {
			f := n.fence(i)
			agents.Go(func() { f.Run(ctx) })
		}
		n.elect()
		n.run(weather{}, 3*time.Second)
		test(n)
		cancel()
		agents.Wait()
	})
}

func (n *network) now() time.Duration { return time.Since(n.boot) }

// elect begins the term of a new leader.
func (n *network) elect() {
	n.loop = n.Loop(nodelifecycle.New(n.ctx, justLost{}, n.confirm(leader), 2))
}

// justLost has lost every agent a moment ago, so no grace for a new leader hides a wrong count.
type justLost struct{ noGossip }

func (justLost) Agent(string) (bool, time.Time) { return false, time.Now().Add(time.Second) }

func (n *network) reaches(from, to int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.weather.cut[[2]int{from, to}] && !(n.weather.noLeader && (from == leader || to == leader))
}

// travel lets an answer take its time.
func (n *network) travel(ctx context.Context) error {
	n.mu.Lock()
	delay := n.weather.delay
	n.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-ctx.Done():
	}
	return ctx.Err()
}

func (n *network) cache(i int) fsm.View {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.history[n.cached[i]]
}

func nodeIn(v fsm.View) func(name string) *corev1.Node {
	return func(name string) *corev1.Node {
		o, _ := v.Get(fsm.Key{Resource: "nodes", Name: name})
		return o.Value.(*corev1.Node)
	}
}

func (n *network) confirm(from int) fence.Confirm {
	return func(ctx context.Context, witness, claim string) bool {
		for to := int(witness[0] - '0'); ; {
			if n.reaches(from, to) && fence.Testify(claim, nodeIn(n.cache(to))) {
				return n.travel(ctx) == nil
			}
			select {
			case <-time.After(step):
			case <-ctx.Done():
				return false
			}
		}
	}
}

func (n *network) fence(i int) *agent.Fence {
	name := fmt.Sprint(i)
	pods := []*corev1.Pod{ct.Get[*corev1.Pod](n.Cluster, name)}
	return agent.New(agent.Config{Name: name, Now: n.now, Confirm: n.confirm(i),
		Node: func(ctx context.Context) (*corev1.Node, error) {
			if !n.reaches(i, leader) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return nodeIn(n.Store.View())(name).DeepCopy(), n.travel(ctx)
		},
		UpdateNode: func(ctx context.Context, node *corev1.Node) error {
			if !n.reaches(i, leader) {
				return errors.New("no server answers")
			}
			return errors.Join(n.Try(controllers.Update, node, false), n.travel(ctx))
		},
		Pods: func() []*corev1.Pod { return pods },
		Nodes: func() (nodes []*corev1.Node) {
			for o := range n.cache(i).List("nodes", "") {
				nodes = append(nodes, o.Value.(*corev1.Node))
			}
			return nodes
		},
		Renew: func(_ context.Context, _ types.UID, until time.Duration) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			if n.dies[i] > n.now() {
				n.dies[i] = until
			}
			return nil
		},
	}, slog.New(slog.DiscardHandler))
}

func (n *network) runs(i int) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.dies[i] > n.now()
}

func (n *network) replaced(i int) bool {
	_, there := ct.Find[*corev1.Pod](n.Cluster, fmt.Sprint(i))
	return !there
}

// run lets the time pass in that weather. It fails as soon as a pod that still runs is replaced.
func (n *network) run(w weather, d time.Duration) error {
	n.mu.Lock()
	n.weather = w
	n.mu.Unlock()
	for range d / step {
		time.Sleep(step)
		synctest.Wait()
		if !w.noLeader {
			n.lead()
		}
		n.deliver()
		for i := range n.nodes {
			if n.replaced(i) && n.runs(i) {
				return fmt.Errorf("the pod of node %d runs twice after %s", i, n.now()-time.Hour)
			}
		}
	}
	return nil
}

func (n *network) lead() {
	for i := range n.nodes {
		name := fmt.Sprint(i)
		lost := !n.reaches(leader, i)
		if lost != fence.Lost(nodeIn(n.Store.View())(name)) {
			ct.EditStatus(n.Cluster, name, func(node *corev1.Node) {
				node.Status.Conditions[0].Status = map[bool]corev1.ConditionStatus{true: corev1.ConditionUnknown, false: corev1.ConditionTrue}[lost]
			})
		}
	}
	n.Settle(nil, n.loop)
}

// deliver moves the caches of the nodes that reach the leader.
func (n *network) deliver() {
	synctest.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.history = append(n.history, n.Store.View())
	for i := range n.nodes {
		if w := n.weather; !w.noLeader && !w.cut[[2]int{i, leader}] {
			n.cached[i] = max(n.cached[i], len(n.history)-1-int(w.lag[i]/step))
		}
	}
}

func controlledBy(apiVersion, kind string) []metav1.OwnerReference {
	return []metav1.OwnerReference{{APIVersion: apiVersion, Kind: kind, Name: "db", UID: "db", Controller: new(true)}}
}
