package simulate

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/consensus"
)

// Options describe one run.
type Options struct {
	Seed uint64
	// Servers is how many the cluster has, 3 or 5.
	Servers int
	// Length is how long faults happen, in simulated time.
	Length time.Duration
	// Dir is an empty directory.
	Dir string
	// Trace, unless nil, is called for each fault when it happens.
	Trace func(string)
}

// How long a cluster without faults may take, in simulated time.
const (
	startWithin = time.Minute
	writeWithin = 30 * time.Second // the library's longest pause between two attempts is about 10 s
	equalWithin = 90 * time.Second // entries for a server that was down may wait for a minute
)

// Run simulates a cluster and returns what it found. It reports nothing to t, except that a leaked goroutine fails the
// synctest bubble.
func Run(t *testing.T, o Options) (r Report) {
	defer func() {
		if p := recover(); p != nil { // of the bubble, not of a goroutine in it
			r.violated("seed %d: %v", o.Seed, p)
			r.Schedule = append(r.Schedule, leftBehind()...)
		}
	}()
	synctest.Test(t, func(*testing.T) {
		c := newCluster(o)
		c.live(o)
		r = c.report(o.Seed)
	})
	return r
}

// leftBehind returns the stacks of goroutines that are blocked forever.
func leftBehind() (stacks []string) {
	all := make([]byte, 1<<20)
	for _, stack := range strings.Split(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if strings.Contains(stack, "(durable)") {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

// live runs a cluster from its creation, through the faults, to its shutdown.
func (c *cluster) live(o Options) {
	busy, rest := context.WithCancel(context.Background())
	if c.found() {
		for i, s := range c.servers {
			one := &client{server: s, rng: source(o.Seed, 200+i), name: fmt.Sprintf("c%d", i)}
			c.spawn(func() { one.run(busy) })
			w := &watcher{cluster: c, rng: source(o.Seed, 300+i), resource: resources[i%len(resources)]}
			c.spawn(func() { w.run(busy) })
		}
		c.run(plan(source(o.Seed, 3), o.Servers, o.Length))
	}
	c.calm()
	c.heal()
	rest()
	c.converge()
	c.close()
}

// found starts the first server and has the others join it.
func (c *cluster) found() bool {
	for i, s := range c.servers {
		s.start()
		if i > 0 && !c.join(s, startWithin) {
			c.history.violation("%s cannot join a healthy cluster within %v", s.name, startWithin)
			return false
		}
	}
	return true
}

// heal ends all faults.
func (c *cluster) heal() {
	c.net.heal()
	for _, s := range c.servers {
		s.platter.fault(func(p *platter) {
			p.slow = 0
			p.stalled = time.Time{}
			p.trap = ""
			p.failing = false
		})
	}
}

// converge waits until the cluster has recovered, and records a violation if it does not.
func (c *cluster) converge() {
	time.Sleep(time.Second) // let the servers that crashed at the last moment restart
	if !c.probe() {
		c.history.violation("no write is accepted within %v after the last fault: %s", writeWithin, c.describe())
		return
	}
	for _, s := range c.servers {
		s.start()
		if !c.join(s, startWithin) {
			c.history.violation("%s cannot join within %v after the last fault: %s", s.name, startWithin, c.describe())
			return
		}
	}
	c.probe()
	for end := time.Now().Add(equalWithin); !c.equal(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			c.history.violation("the servers are not equal within %v after the last fault: %s", equalWithin, c.describe())
			return
		}
	}
	if lost := c.history.lost(); len(lost) > 0 {
		c.history.violation("acknowledged, and lost: %v", lost)
	}
	c.checkLogSizes()
}

// probe writes once.
func (c *cluster) probe() bool {
	one := &client{server: c.servers[0], rng: source(0, 0), name: fmt.Sprint("probe", time.Now().UnixNano())}
	return c.asLeader(writeWithin, func(ctx context.Context, n *consensus.Server) error {
		op := one.op(newStore().View())
		_, err := n.Propose(ctx, []fsm.Op{op})
		return err
	})
}

// equal reports whether all servers are running and have the same state.
func (c *cluster) equal() bool {
	var first *process
	for _, s := range c.servers {
		p := s.up()
		if p == nil {
			return false
		}
		if first == nil {
			first = p
		}
		a := first.store.View()
		b := p.store.View()
		p.observe(b)
		if a.Index() != b.Index() || a.Digest() != b.Digest() {
			return false
		}
	}
	return true
}

// describe summarizes the status of each server.
func (c *cluster) describe() string {
	var b strings.Builder
	for _, s := range c.servers {
		if p := s.up(); p != nil {
			fmt.Fprintf(&b, " %+v; members %+v;", p.status(), p.member.Members())
		} else {
			fmt.Fprintf(&b, " %s is down;", s.name)
		}
	}
	return b.String()
}

// close shuts all processes down gracefully.
func (c *cluster) close() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, s := range c.servers {
		c.spawn(func() { s.close(ctx) })
	}
	c.wg.Wait()
	time.Sleep(time.Minute) // the library's unjoined goroutines exit when they time out; any that remain are a leak
}
