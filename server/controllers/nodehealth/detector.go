package nodehealth

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	// roundInterval is the longest time between two rounds of the detector.
	roundInterval = 500 * time.Millisecond
	// stalledAfter is the gap between rounds that shows that this process was paused. A round takes at most 1.25 s.
	stalledAfter = 3 * time.Second
	// recentLoss is how long a lost agent is still pinged, and counts as lost together with the next agent.
	recentLoss = 30 * time.Second
	// sampleSize is the number of other agents that are pinged to test the network, each sampleTries times at most.
	sampleSize  = 16
	sampleTries = 4
)

// Pool is the gossip pool, reduced to its agents.
type Pool interface {
	// Agents returns the names of the nodes whose agents gossip considers alive. The caller owns the slice.
	Agents() []string
	// Ping asks the agent's process directly, and reports within 250 ms whether it has answered.
	Ping(node string) bool
	// Heard reports within 250 ms whether any server has recently received something from the agent.
	Heard(node string) bool
	// Changed is closed when an agent comes or goes.
	Changed() <-chan struct{}
}

// Detector verifies gossip's verdicts with its own pings, and with what the servers have heard. It lives for one term of a
// leader, so it knows nothing about earlier terms. Its methods are safe for concurrent use, but only one goroutine may
// call Run.
type Detector struct {
	pool Pool

	mu        sync.Mutex
	alive     map[string]time.Time // since when, by node
	lost      map[string]time.Time // since when, by node
	onlyHeard map[string]time.Time // since when a live agent answers no ping, by node
	asked     map[string]time.Time // when Agent last found a node not alive
	impaired  time.Time
	lastRound time.Time
	changed   chan struct{}
}

// NewDetector returns a detector that knows the agents that are in the pool now.
func NewDetector(pool Pool) *Detector {
	d := &Detector{pool: pool, alive: map[string]time.Time{}, lost: map[string]time.Time{},
		onlyHeard: map[string]time.Time{}, asked: map[string]time.Time{}, lastRound: time.Now(), changed: make(chan struct{})}
	d.round()
	return d
}

// Run follows the pool until ctx ends.
func (d *Detector) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := d.pool.Changed()
		d.round()
		select {
		case <-changed:
		case <-time.After(sleep.ToBeat(roundInterval)):
		case <-ctx.Done():
		}
	}
}

// round pings the agents that gossip has declared dead. It first pings a sample of the other agents to test the network.
// In that order, if the network recovers between the two steps, the missing agents answer too and are not marked as lost.
func (d *Detector) round() {
	listed := d.pool.Agents()
	missing, others, anyNew := d.missing(sets.New(listed...))
	silentOthers := 0
	if anyNew && len(listed) > 0 {
		rand.Shuffle(len(listed), func(i, j int) { listed[i], listed[j] = listed[j], listed[i] })
		sample := listed[:min(sampleSize, len(listed))]
		_, silent := ask(sample, sampleTries, d.pool.Ping)
		silentOthers = len(silent) * len(listed) / len(sample)
	}

	var heard []string
	var servers sync.WaitGroup
	servers.Go(func() { heard, _ = ask(slices.Concat(missing, others), 1, d.pool.Heard) })
	answering, silent := ask(missing, 1, d.pool.Ping)
	servers.Wait()

	onlyHeard := sets.New(heard...).Delete(answering...)
	silent = slices.DeleteFunc(silent, onlyHeard.Has)
	allSilent := len(silent) + silentOthers
	mostAreSilent := allSilent > 1 && 2*allSilent > len(listed)+len(missing)
	d.record(slices.Concat(listed, answering), onlyHeard, silent, mostAreSilent)
}

// missing returns the agents that were recently alive but that gossip does not list. anyNew reports whether one of them
// still counts as alive. others are the remaining unlisted nodes that controllers have asked about after their Nodes
// changed.
func (d *Detector) missing(listed sets.Set[string]) (nodes, others []string, anyNew bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for node := range d.alive {
		if !listed.Has(node) {
			nodes = append(nodes, node)
			anyNew = true
		}
	}
	for node, at := range d.lost {
		if !listed.Has(node) && time.Since(at) < recentLoss {
			nodes = append(nodes, node)
		}
	}
	known := listed.Clone().Insert(nodes...)
	for node, at := range d.asked {
		if time.Since(at) > joinGrace {
			delete(d.asked, node)
		} else if !known.Has(node) {
			others = append(others, node)
		}
	}
	return nodes, others, anyNew
}

// ask calls answers for all nodes concurrently, up to tries times each, and splits the nodes by the result.
func ask(nodes []string, tries int, answers func(node string) bool) (answering, silent []string) {
	answered := make([]bool, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() {
			for try := 0; try < tries && !answered[i]; try++ {
				answered[i] = answers(node)
			}
		})
	}
	wg.Wait()
	for i, node := range nodes {
		if answered[i] {
			answering = append(answering, node)
		} else {
			silent = append(silent, node)
		}
	}
	return answering, silent
}

// record stores the results of a round, and wakes the controllers if anything has changed.
func (d *Detector) record(alive []string, onlyHeard sets.Set[string], silent []string, mostAreSilent bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	before := sets.KeySet(d.onlyHeard)
	maps.DeleteFunc(d.onlyHeard, func(node string, _ time.Time) bool { return !onlyHeard.Has(node) })
	move(onlyHeard.UnsortedList(), nil, d.onlyHeard, now)
	alive = append(alive, onlyHeard.UnsortedList()...)
	came := move(alive, d.lost, d.alive, now)
	went := move(silent, d.alive, d.lost, now)
	stalled := now.Sub(d.lastRound) > stalledAfter
	if (went && mostAreSilent) || stalled {
		d.impaired = now
	}
	d.lastRound = now
	if came || went || !before.Equal(onlyHeard) {
		close(d.changed)
		d.changed = make(chan struct{})
	}
}

// move puts the nodes from one state into the other, and reports whether any node was not there yet.
func move(nodes []string, from, to map[string]time.Time, now time.Time) (moved bool) {
	for _, node := range nodes {
		if _, there := to[node]; !there {
			delete(from, node)
			to[node] = now
			moved = true
		}
	}
	return moved
}

// Agent implements Members.
func (d *Detector) Agent(node string) (alive bool, since time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if since, alive := d.alive[node]; alive {
		return true, since
	}
	d.asked[node] = time.Now()
	return false, d.lost[node]
}

// OnlyHeardSince implements Members.
func (d *Detector) OnlyHeardSince(node string) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.onlyHeard[node]
}

// ImpairedAt implements Members.
func (d *Detector) ImpairedAt() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.Sub(d.lastRound) > stalledAfter {
		return now // the process has just resumed, and Run has not noticed yet
	}
	return d.impaired
}

// Changed implements Members.
func (d *Detector) Changed() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.changed
}
