package simulate

import (
	"testing"
	"testing/synctest"
	"time"
)

const (
	floor = 400 * time.Millisecond
	// powerCutAtFloor is raft's longest wait for a silent leader, and the time for two split votes.
	powerCutAtFloor = 8 * floor
)

// steered is a cluster of three servers that suffers only the faults that a test gives it.
type steered struct {
	*cluster
	t *testing.T
}

func steer(t *testing.T, test func(steered)) {
	synctest.Test(t, func(t *testing.T) {
		c := steered{newCluster(Options{Seed: 1, Servers: 3, Dir: t.TempDir()}), t}
		defer func() {
			c.calm()
			c.heal()
			c.close()
		}()
		if !c.found() {
			t.Fatal("the cluster does not start")
		}
		time.Sleep(5 * time.Second)
		c.wantFloor("after the start")
		test(c)
	})
}

// awaitLeader returns the leader and how long it took to appear.
func (c steered) awaitLeader() (*process, time.Duration) {
	c.t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
		if p := c.leader(); p != nil {
			return p, time.Since(began)
		}
	}
	c.t.Fatal("no leader:", c.describe())
	return nil, 0
}

func (c steered) wantTimeouts(when string, least, most time.Duration) {
	c.t.Helper()
	for _, s := range c.servers {
		if got := s.up().member.HeartbeatTimeout(); got < least || got > most {
			c.t.Fatalf("%s, %s has a heartbeat timeout of %s; want %s to %s", when, s.name, got, least, most)
		}
	}
}

func (c steered) wantFloor(when string) {
	c.t.Helper()
	c.wantTimeouts(when, floor, floor)
}

func (c steered) wantGrown(when string) {
	c.t.Helper()
	c.wantTimeouts(when, 4*floor, 5*time.Second)
}

// isolate cuts a server off, and then leaves the cluster alone for three seconds.
func (c steered) isolate(s *server, lasts time.Duration) {
	partition(c.cluster, step{lasts: lasts}, s)
	time.Sleep(lasts + 3*time.Second)
}

// stallLeader isolates the present leader for a second, again and again. It returns how many terms that has cost.
func (c steered) stallLeader(times int) uint64 {
	first, _ := c.awaitLeader()
	before := first.status().Term
	for range times {
		p, _ := c.awaitLeader()
		c.isolate(p.server, time.Second)
	}
	last, _ := c.awaitLeader()
	return last.status().Term - before
}

// replaceLeader ends the leader's process, returns how long the cluster had no leader, and starts the server again.
func (c steered) replaceLeader(powerCut bool) time.Duration {
	old, _ := c.awaitLeader()
	old.server.end(old, powerCut)
	_, took := c.awaitLeader()
	old.server.start()
	time.Sleep(8 * time.Second) // a connection from before a power cut has to time out
	return took
}

func TestTimeoutsGrowAfterAFalseAlarmAndShrinkAgain(t *testing.T) {
	steer(t, func(c steered) {
		if terms := c.stallLeader(12); terms > 3 {
			c.t.Errorf("12 stalls have cost %d terms", terms)
		}
		c.wantGrown("after the stalls")
		if terms := c.stallLeader(120); terms > 0 { // for longer than the timeouts need to shrink
			c.t.Errorf("later stalls have cost %d terms", terms)
		}
		if p, _ := c.awaitLeader(); p.status().Elections > 3 {
			c.t.Errorf("the status counts %d elections", p.status().Elections)
		}
		time.Sleep(8*time.Minute + 5*time.Second)
		c.wantFloor("after eight calm minutes")
		if took := c.replaceLeader(true); took > powerCutAtFloor {
			c.t.Errorf("a power cut has cost %s", took)
		}
	})
}

func TestTimeoutsThatHaveGrownDoNotDelayTheEndOfAProcess(t *testing.T) {
	steer(t, func(c steered) {
		c.stallLeader(4)
		for range 3 {
			if took := c.replaceLeader(false); took > 2*floor {
				c.t.Errorf("the end of the leader's process has cost %s", took)
			}
			c.wantGrown("after a restart")
		}
		old, _ := c.awaitLeader()
		old.server.end(old, false)
		old.server.start() // before any connection is refused
		if _, took := c.awaitLeader(); took > 2*floor {
			c.t.Errorf("a quick restart has cost %s", took)
		}
		time.Sleep(3 * time.Second)
		p, _ := c.awaitLeader()
		grown := p.member.HeartbeatTimeout()
		// Now and then raft's own timer comes first, and costs a second round.
		if took := min(c.replaceLeader(true), c.replaceLeader(true), c.replaceLeader(true), c.replaceLeader(true)); took > grown+2*floor {
			c.t.Errorf("a power cut has cost %s at a timeout of %s", took, grown)
		}
	})
}

func TestTimeoutsIgnoreWhatIsNoFalseAlarm(t *testing.T) {
	steer(t, func(c steered) {
		for _, powerCut := range []bool{false, true, false, true} {
			if took := c.replaceLeader(powerCut); took > powerCutAtFloor {
				c.t.Errorf("a lost leader has cost %s", took)
			}
			c.wantFloor("after the death of a leader")
		}
		witness, _ := c.awaitLeader()
		var followers []*server
		for _, s := range c.servers {
			if s != witness.server {
				followers = append(followers, s)
				s.end(s.current(), false)
			}
		}
		time.Sleep(2 * time.Second)
		for _, s := range followers {
			s.start()
		}
		time.Sleep(10 * time.Second)
		c.wantFloor("after the death of both followers")

		leader, _ := c.awaitLeader()
		c.isolate(step{}.with(c.cluster, leader.server), time.Second)
		c.wantFloor("after the stall of one follower")
		transfer(c.cluster, step{}, leader.server)
		time.Sleep(5 * time.Second)
		c.wantFloor("after a transfer")
		leader, _ = c.awaitLeader()
		if witness.status().Elections == 0 {
			c.t.Error("the status counts no election")
		}
		c.isolate(leader.server, 30*time.Second)
		time.Sleep(10 * time.Second)
		c.wantFloor("after a long partition")
	})
}

func TestTimeoutsGrowWhileNoElectionSucceeds(t *testing.T) {
	steer(t, func(c steered) {
		for _, s := range c.servers {
			s.end(s.current(), false)
			s.platter.fault(func(p *platter) { p.slow = 1800 * time.Millisecond })
		}
		for _, s := range c.servers {
			s.start()
		}
		time.Sleep(2 * time.Minute)
		p, _ := c.awaitLeader()
		term := p.status().Term
		for range 20 {
			c.probe()
		}
		if now := p.status(); now.Term != term || now.Syncs.Mean < 100*time.Millisecond {
			c.t.Errorf("in term %d on slow disks, and then %+v", term, now)
		}
	})
}

func TestTimeoutsEndTheHandoversAmongSlowDisks(t *testing.T) {
	steer(t, func(c steered) {
		first, _ := c.awaitLeader()
		before := first.status().Term
		for range 10 {
			p, _ := c.awaitLeader()
			p.server.platter.fault(func(p *platter) { p.stalled = time.Now().Add(3 * time.Second) })
			c.probe()
			time.Sleep(10 * time.Second)
		}
		if terms := first.status().Term - before; terms == 0 || terms > 2 {
			c.t.Errorf("10 stalls of the leader's disk have cost %d terms", terms)
		}
	})
}

func TestALeaderWithAStalledDiskCallsOnlyOneSuccessor(t *testing.T) {
	steer(t, func(c steered) {
		old, _ := c.awaitLeader()
		before := old.status().Term
		for _, s := range c.servers { // a successor needs this long to store its new term
			s.platter.fault(func(p *platter) { p.slow = 20 * time.Millisecond })
		}
		old.server.platter.fault(func(p *platter) { p.stalled = time.Now().Add(3 * time.Second) })
		c.probe()
		time.Sleep(10 * time.Second)
		successor, _ := c.awaitLeader()
		if terms := successor.status().Term - before; terms != 1 {
			c.t.Errorf("the handover has cost %d terms, want 1", terms)
		}
	})
}
