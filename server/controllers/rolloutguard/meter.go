package rolloutguard

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

const (
	agentTimeout  = 2 * time.Second
	maxConcurrent = 8
	// nodeDelay spaces the rounds of a trial in a large cluster.
	nodeDelay = 20 * time.Millisecond
	// hangTime is how long a request may wait for its response before it counts as hanging.
	hangTime = 10 * time.Second
)

// ReadCounters asks a node for the requests that its sites have sent to each endpoint in a namespace.
type ReadCounters func(ctx context.Context, node *corev1.Node, namespace string) ([]nodestats.Counter, error)

// measurement is what the leader has seen of a trial.
type measurement struct {
	New, Old Count
	// waiting counts the new pod's requests that have no response yet. newHanging and oldHanging count those that have waited
	// for more than hangTime.
	waiting, newHanging, oldHanging uint64
	// silent names the nodes that did not answer in the last round.
	silent []string
	// readyFor is the time for which the new pod has been ready since its last restart. unreadyFor is how long it has been
	// unready without a break.
	readyFor, unreadyFor time.Duration
}

// meter measures one trial. Only the controller calls its methods, and one round at a time runs in the background.
type meter struct {
	read      ReadCounters
	lastTick  time.Time
	life      podLife
	nextRound time.Time

	mu       sync.Mutex // guards what follows
	current  measurement
	isAsking bool
	// counters has each node's last answer, by the counter's ID.
	counters map[string]map[uint64]nodestats.Counter
	// recent has the rounds of the last hangTime.
	recent []roundCounts
	// readyOld is the number of old pods that were ready in the last round.
	readyOld int
}

// podLife changes when the pod is replaced or restarts.
type podLife struct {
	name     string
	restarts int32
}

// measure advances the trial's clock, starts the next round if it is due, and returns the results of the earlier rounds.
func (m *meter) measure(ctx context.Context, v fsm.View, t trial, now time.Time) measurement {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tick(t, now)
	if m.isAsking || now.Before(m.nextRound) || t.pod == nil {
		return m.current
	}
	var nodes []*corev1.Node
	for o := range v.List("nodes", "") {
		if node := o.Value.(*corev1.Node); podrules.NodeReady(node) {
			nodes = append(nodes, node)
		}
	}
	m.isAsking = true
	m.nextRound = now.Add(max(interval/2, time.Duration(len(nodes))*nodeDelay))
	go m.round(ctx, nodes, t)
	return m.current
}

func (m *meter) tick(t trial, now time.Time) {
	elapsed := now.Sub(m.lastTick)
	m.lastTick = now
	if !t.isReady() {
		m.current.unreadyFor += elapsed
		return
	}
	life := podLife{name: t.pod.Name}
	for _, s := range t.pod.Status.ContainerStatuses {
		life.restarts += s.RestartCount
	}
	m.current.unreadyFor = 0
	m.current.readyFor += elapsed
	if life != m.life {
		m.life = life
		m.current.readyFor = 0
	}
}

// round asks each node once, and adds the requests since its last answer.
func (m *meter) round(ctx context.Context, nodes []*corev1.Node, t trial) {
	answers := make([][]nodestats.Counter, len(nodes))
	failures := make([]error, len(nodes))
	var group errgroup.Group
	group.SetLimit(maxConcurrent)
	for i, node := range nodes {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, agentTimeout)
			defer cancel()
			answers[i], failures[i] = m.read(ctx, node, t.set.Namespace)
			return nil
		})
	}
	_ = group.Wait() // the errors are in failures

	m.mu.Lock()
	defer m.mu.Unlock()
	m.isAsking = false
	m.current.silent = nil
	counts := roundCounts{time: time.Now()}
	byAddress := counts.byAddress(t, nodes)
	for i, node := range nodes {
		if failures[i] != nil {
			m.current.silent = append(m.current.silent, node.Name)
		} else {
			m.addNode(node.Name, answers[i], byAddress)
		}
	}
	m.addRound(counts)
	m.restartIfSharesChanged(t)
}

// versionCounts are the requests of one version in one round. waiting also includes those from earlier rounds.
type versionCounts struct {
	finished         Count
	started, waiting uint64
}

type roundCounts struct {
	time     time.Time
	new, old versionCounts
}

func (m *meter) addRound(latest roundCounts) {
	m.current.New = m.current.New.plus(latest.new.finished)
	m.current.Old = m.current.Old.plus(latest.old.finished)
	m.recent = slices.DeleteFunc(m.recent, func(r roundCounts) bool { return latest.time.Sub(r.time) > hangTime })
	m.recent = append(m.recent, latest)
	var newStarted, oldStarted uint64
	for _, r := range m.recent {
		newStarted += r.new.started
		oldStarted += r.old.started
	}
	// If more requests are waiting than have started lately, the rest must be older.
	m.current.waiting = latest.new.waiting
	m.current.newHanging = latest.new.waiting - min(latest.new.waiting, newStarted)
	m.current.oldHanging = latest.old.waiting - min(latest.old.waiting, oldStarted)
}

// restartIfSharesChanged starts counting again when the new pod's share of the traffic changes. Otherwise, an outage that takes
// the old pods out of service first would count mostly against the new one.
func (m *meter) restartIfSharesChanged(t trial) {
	ready := 0
	for _, pod := range t.oldPods {
		if podutil.Ready(pod) {
			ready++
		}
	}
	if ready != m.readyOld {
		m.readyOld = ready
		m.current.New = Count{}
		m.current.Old = Count{}
	}
}

// byAddress says where the requests of each pod are added up. While the new pod is not ready it gets no requests, so those of the
// old pods do not count either.
func (r *roundCounts) byAddress(t trial, nodes []*corev1.Node) map[string]*versionCounts {
	counts := map[string]*versionCounts{}
	if !t.isReady() {
		return counts
	}
	for _, pod := range t.oldPods {
		for _, address := range dialedAddresses(pod, nodes) {
			counts[address] = &r.old
		}
	}
	for _, address := range dialedAddresses(t.pod, nodes) {
		counts[address] = &r.new
	}
	return counts
}

// dialedAddresses returns the addresses at which proxies reach a pod. Across NAT, they reach a pod with hostNetwork at its node's
// address in the pod network.
func dialedAddresses(pod *corev1.Pod, nodes []*corev1.Node) (addresses []string) {
	for _, address := range pod.Status.PodIPs {
		addresses = append(addresses, address.IP)
	}
	if !pod.Spec.HostNetwork {
		return addresses
	}
	if i := slices.IndexFunc(nodes, func(n *corev1.Node) bool { return n.Name == pod.Spec.NodeName }); i >= 0 {
		for _, address := range nodenet.TunnelAddrs(nodes[i]) {
			addresses = append(addresses, address.String())
		}
	}
	return addresses
}

// addNode adds the difference between a node's counters and its last ones. A node's first answer only sets the starting point.
func (m *meter) addNode(node string, counters []nodestats.Counter, byAddress map[string]*versionCounts) {
	previous, hasAnswered := m.counters[node]
	latest := map[uint64]nodestats.Counter{}
	for _, c := range counters {
		latest[c.ID] = c
		before := previous[c.ID]
		counts := byAddress[c.Host]
		isConsistent := c.Started >= max(before.Started, c.Total) && c.Total >= before.Total && c.Failed >= before.Failed
		if hasAnswered && counts != nil && isConsistent {
			counts.finished = counts.finished.plus(Count{c.Total - before.Total, c.Failed - before.Failed})
			counts.started += c.Started - before.Started
			counts.waiting += c.Started - c.Total
		}
	}
	m.counters[node] = latest
}
