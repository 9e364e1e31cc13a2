package announcer

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/neighbortest"
)

func TestElection(t *testing.T) {
	inEachNetwork(t, 8, func(t *testing.T, n *network) {
		n.machines[0].Cut = true
		n.machines[0].serverDown.Store(true)
		n.expect(t, 2*time.Second, "the holder is cut off", 1)
		n.expect(t, 10*time.Second, "the cut lasts", 1)
		n.machines[0].Cut = false
		n.machines[0].serverDown.Store(false)
		n.expect(t, time.Second, "it is back", 1)
		n.expect(t, 6*time.Second, "it reaches the servers", 1)
		n.machines[1].exclude(true)
		n.expect(t, time.Second, "the holder is excluded", 0)
		n.machines[0].serverDown.Store(true)
		n.expect(t, 7*time.Second, "only the holder reaches no server", 2)
		n.serversDown(true)
		n.expect(t, time.Minute, "no node reaches a server", 2)
		n.serversDown(false)
		n.expect(t, time.Minute, "the servers are back", 2)
		n.serversDown(true)
		for _, m := range n.machines[:7] {
			m.Cut = true
		}
		n.expect(t, 2500*time.Millisecond, "the holder dies with the servers and all other standbys", 7)
		if n.events("AddressConflict") > 0 {
			t.Error("a conflict is reported")
		}
	})
}

func TestElectionSettlesAfterAnyFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			faults := neighbortest.Faults{Suppresses: rapid.Bool().Draw(t, "suppresses"), Loss: rapid.SampledFrom([]float64{0, 0.2, 1}).Draw(t, "loss")}
			n := newNetwork(faults, 5, 1)
			for range 20 {
				m := n.machines[rapid.IntRange(0, len(n.machines)-1).Draw(t, "node")]
				m.Cut = rapid.Bool().Draw(t, "cut")
				m.stalled = rapid.Bool().Draw(t, "stalled")
				m.serverDown.Store(rapid.Bool().Draw(t, "leaderless"))
				m.exclude(rapid.Bool().Draw(t, "excluded"))
				n.run(time.Duration(rapid.IntRange(0, 6000).Draw(t, "ms")) * time.Millisecond)
			}
			m := n.machines[3]
			m.Cut = false
			m.stalled = false
			m.serverDown.Store(false)
			m.exclude(false)
			first, _ := n.run(40 * time.Second)
			if later, _ := n.run(15 * time.Second); len(first) != 1 || !slices.Equal(first, later) || n.machines[first[0]].serverDown.Load() {
				t.Fatalf("the holders are %v, and then %v", first, later)
			}
		})
	})
}

func TestTwoHoldersFindEachOther(t *testing.T) {
	inEachNetwork(t, 2, func(t *testing.T, n *network) {
		n.machines[1].Cut = true
		n.run(time.Minute)
		n.machines[1].Cut = false
		n.expect(t, 6*time.Second, "the cut between two nodes that reach a server has healed", 0)
	})
}

func TestStalledHolderDoesNotTakeTheAddressBack(t *testing.T) {
	inEachNetwork(t, 2, func(t *testing.T, n *network) {
		n.machines[0].stalled = true
		n.expect(t, 2*time.Second, "the holder stalls", 1)
		n.machines[0].stalled = false
		for range 20 {
			n.expect(t, tick, "the former holder runs again", 1)
		}
	})
}

func TestAddressStaysThroughAnOutageOfTheServers(t *testing.T) {
	inEachNetwork(t, 2, func(t *testing.T, n *network) {
		for _, step := range [][2]bool{{true, false}, {true, true}, {true, true}, {true, true}, {true, false}, {false, false}, {false, false}} {
			n.machines[0].serverDown.Store(step[0])
			n.machines[1].serverDown.Store(step[1])
			n.expect(t, 3*time.Second, "the holder loses the servers first, and finds them last", 0)
		}
	})
}

// restart ends the agent of a node for an upgrade.
func (n *network) restart(i int) {
	a := n.machines[i].announcer
	for _, ad := range a.addresses {
		if ad.election.holds {
			ad.election.pause()
		}
		a.pacers[false].flush(time.Now(), []*election{ad.election})
	}
	n.machines[i].killed = true
}

func TestAddressWaitsForTheNextAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(neighbortest.Faults{}, 3, 1)
		for range 2 {
			n.expect(t, time.Minute, "before the restart", 0)
			n.restart(0)
			if holders, _ := n.run(8 * time.Second); len(holders) > 0 {
				t.Fatalf("%v hold the address while the agent restarts", holders)
			}
			n.start(0)
			n.expect(t, time.Second, "the next agent has started", 0)
		}
		n.run(time.Minute)
		if n.events("Announced") != n.machines[0].events["Announced"] {
			t.Error("another node has taken the address")
		}
		n.restart(0)
		n.expect(t, 13*time.Second, "no next agent comes", 1)
	})
}

func TestSwitchAnswersForADeadHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(neighbortest.Faults{Suppresses: true}, 2, 1)
		n.expect(t, 10*time.Second, "at the start", 0)
		n.machines[0].Cut = true
		for range 12 {
			for ip := range n.machines[1].announcer.addresses {
				n.machines[1].Inbox = append(n.machines[1].Inbox, neighbor.Message{Kind: neighbor.Reply, Target: ip, Peer: n.machines[0].MAC})
			}
			n.run(tick)
		}
		n.expect(t, 0, "the switch replies from its table", 1)
	})
}

func TestLastingConflictIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(neighbortest.Faults{Suppresses: true, DropsFrames: true}, 2, 1)
		if holders, _ := n.run(time.Minute); len(holders) != 2 || n.events("AddressConflict") != 2 {
			t.Errorf("the holders %v report %d conflicts, want one each", holders, n.events("AddressConflict"))
		}
	})
}

func TestRateOfARP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const addresses = 30
		n := newNetwork(neighbortest.Faults{}, 10, addresses)
		if _, held := n.run(20 * time.Second); held != addresses {
			t.Fatalf("%d addresses are held", held)
		}
		for _, m := range n.machines[1:] {
			m.exclude(true)
		}
		n.expect(t, 15*time.Second, "one node is left", 0)
		for _, m := range n.machines {
			m.exclude(false)
		}
		n.run(2 * time.Second)
		client := n.Plug()
		n.machines[0].Cut = true
		if _, held := n.run(2 * time.Second); held != addresses {
			t.Fatalf("%d addresses are taken over", held)
		}
		n.run(addresses / neighbor.LoadBalancerShare * 1200 * time.Millisecond)
		told := map[string]bool{}
		for _, m := range client.Inbox {
			if !m.Frame && m.Kind == neighbor.Announcement {
				told[m.Target.String()] = true
			}
		}
		if len(told) != addresses {
			t.Errorf("a client has learned the new holder of %d addresses", len(told))
		}
		n.start(5)
		n.restart(1)
		n.start(1)
		n.run(2 * time.Second)
		n.machines[1].stalled = true
		n.run(700 * time.Millisecond)
		n.machines[1].stalled = false
		n.run(6 * time.Second)
		for i, m := range n.machines {
			if m.Peak > neighbor.LoadBalancerShare {
				t.Errorf("node %d has sent %d packets of ARP in a second", i, m.Peak)
			}
		}
	})
}

// untilAnnounced returns the time until a new client gets an announcement by ARP.
func (n *network) untilAnnounced(t *testing.T) time.Duration {
	t.Helper()
	client := n.Plug()
	start := time.Now()
	for !slices.ContainsFunc(client.Inbox, func(m neighbor.Message) bool { return !m.Frame && m.Kind == neighbor.Announcement }) {
		n.run(tick)
		if time.Since(start) > time.Minute {
			t.Fatal("no node announces the address")
		}
	}
	return time.Since(start)
}

func TestClientsLearnOfATakeoverAtOnce(t *testing.T) {
	// Rank 1 takes over in its eighth tick. A standby asks a holder without frames in every second or third tick.
	for dropsFrames, ticks := range map[bool]time.Duration{false: 8, true: 10} {
		for phase := range time.Duration(announceEvery) {
			synctest.Test(t, func(t *testing.T) {
				n := newNetwork(neighbortest.Faults{DropsFrames: dropsFrames}, 3, 1)
				n.expect(t, 10*time.Second+phase*tick, "at the start", 0)
				n.machines[0].killed = true
				if took := n.untilAnnounced(t); took > ticks*tick || n.events("Announced") > 1 {
					t.Errorf("frames dropped %t, phase %d: the announcement takes %s, after %d takeovers", dropsFrames, phase, took, n.events("Announced"))
				}
			})
		}
	}
}

func TestHolderWithoutFramesIsAskedForEachAddress(t *testing.T) {
	const addresses = 7 // as many as the budget's second has ticks, so the same addresses meet a spent budget each time
	for k := range byte(addresses) {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork(neighbortest.Faults{DropsFrames: true}, 2, addresses)
			n.machines[1].exclude(true)
			n.expect(t, 20*time.Second, "at the start", 0)
			n.machines[1].exclude(false)
			n.expect(t, time.Minute, "the standby knows the holder", 0)
			delete(n.machines[0].announcer.addresses, netip.AddrFrom4([4]byte{192, 0, 2, k + 1})) // its resignation is lost
			if _, held := n.run(10 * time.Second); held != addresses {
				t.Fatalf("%d of %d addresses are held", held, addresses)
			}
		})
	}
}
