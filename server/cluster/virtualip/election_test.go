package virtualip

import (
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/grace"
	"github.com/holt-project/holt/internal/linux/neighbor/neighbortest"
)

// peer is a server in a simulated network.
type peer struct {
	contender
	*neighbortest.Port
	// A frozen server's whole machine is silent, but the kernel of a stalled one still accepts connections.
	frozen, stalled, killed, leaderless bool
	nextTick                            time.Time
	ticks                               int
}

// probed returns what another server learns by connecting to this one.
func (p *peer) probed() grace.State {
	switch {
	case p.frozen || p.Cut:
		return grace.Unknown
	case p.killed:
		return grace.Exited
	}
	return grace.Alive
}

// network needs synctest's clock.
type network struct {
	neighbortest.Switch
	peers     [3]peer
	takeovers int
}

// inNetwork runs a test after server 0 has taken the address.
func inNetwork(t *testing.T, faults neighbortest.Faults, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{Switch: neighbortest.Switch{Faults: faults}}
		var all []neighbor.MAC
		members := func() []netip.AddrPort { return membersAt(0, 1, 2) }
		for i := range n.peers {
			p := &n.peers[i]
			p.Port = n.Plug()
			p.ip = netip.MustParseAddr("192.0.2.10")
			p.own = netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
			p.self = p.MAC
			p.outsiders = &outsiders{members: members, created: time.Now(), log: slog.New(slog.DiscardHandler)}
			p.delay = turnInterval
			all = append(all, p.MAC)
			p.processState = func(_ time.Time, server netip.Addr) grace.State { return n.peers[server.As4()[3]].probed() }
			p.send = func(m neighbor.Message) error {
				n.Send(p.Port, m, all...)
				return nil
			}
		}
		n.expect(t, 2*time.Second, "all start together", 0)
		n.takeovers = 0
		test(t, n)
	})
}

// run lets time pass, and returns the running servers that hold the address then. All servers decide before any hears.
func (n *network) run(d time.Duration) (holders []int) {
	for range d / tickInterval {
		<-time.After(tickInterval)
		holders = nil
		var awake []*peer
		for _, p := range n.running() {
			timerFired := !time.Now().Before(p.nextTick)
			if !timerFired && len(p.Inbox) == 0 {
				continue
			}
			awake = append(awake, p)
			for ; len(p.Inbox) > 0; p.Inbox = p.Inbox[1:] {
				if m := p.Inbox[0]; m.Kind == neighbor.Request && !m.Frame && p.holds {
					n.Send(p.Port, m.Answer()) // as the kernel does
				}
				p.hear(time.Now(), p.Inbox[0])
			}
			held := p.holds
			if !time.Now().Before(p.planTick()) || p.tickIsOverdue(time.Now()) {
				p.ticks++
				p.decide(time.Now(), !p.Cut && !p.leaderless)
			}
			if p.holds && !held {
				n.takeovers++
			}
		}
		for _, p := range awake {
			_ = p.speak(time.Now())
			p.nextTick = p.planTick()
		}
		for _, p := range n.running() {
			if p.holds {
				holders = append(holders, int(p.MAC[1]))
			}
		}
	}
	return holders
}

func (n *network) running() (peers []*peer) {
	for i := range n.peers {
		if p := &n.peers[i]; !p.frozen && !p.stalled && !p.killed {
			peers = append(peers, p)
		}
	}
	return peers
}

func (n *network) expect(t *testing.T, after time.Duration, why string, want ...int) {
	t.Helper()
	if got := n.run(after); !slices.Equal(got, want) {
		t.Fatalf("%s: servers %v hold the address, want %v", why, got, want)
	}
}

func (n *network) holder(t *testing.T, after time.Duration) *peer {
	t.Helper()
	got := n.run(after)
	if len(got) != 1 {
		t.Fatalf("servers %v hold the address", got)
	}
	return &n.peers[got[0]]
}

func (n *network) loseLeader(lost bool) {
	for i := range n.peers {
		n.peers[i].leaderless = lost
	}
}

func TestElection(t *testing.T) {
	for name, faults := range neighbortest.Networks {
		t.Run(name, func(t *testing.T) { inNetwork(t, faults, testElection) })
	}
}

func testElection(t *testing.T, n *network) {
	n.expect(t, 10*time.Minute, "nothing happens", 0)
	if n.takeovers > 0 {
		t.Errorf("%d takeovers without a fault", n.takeovers)
	}
	n.peers[0].frozen = true
	n.expect(t, time.Second, "the holder freezes", 1)
	n.peers[0].frozen = false
	n.expect(t, 5*time.Minute, "it wakes up", 1)
	n.peers[0].frozen = true
	n.peers[1].Cut = true
	n.expect(t, time.Minute, "the holder is cut off", 1, 2)
	n.peers[0].frozen = false
	n.peers[1].Cut = false
	n.expect(t, time.Second, "it is back", 2)
	n.loseLeader(true)
	n.expect(t, time.Minute, "there is no leader", 2)
	n.peers[1].leaderless = false
	n.expect(t, 4*time.Second, "only another server knows a leader", 1)
	for i, p := range n.peers {
		if p.Peak > neighbor.VirtualIPShare || p.conflict.Rival() != (neighbor.MAC{}) {
			t.Errorf("server %d has sent %d packets of ARP in a second, and has the rival %s", i, p.Peak, p.conflict.Rival())
		}
	}
}

// The other tests give all servers the same delay, so that they cover two servers that take over together.
func TestOnlyOneServerTakesOverFromAHolderThatStops(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		for i := range n.peers {
			n.peers[i].delay = delayOf(n.peers[i].own, membersAt(2, 0, 1))
		}
		for round, successor := range []int{1, 0, 1} {
			holder := n.holder(t, 2*time.Second)
			_ = holder.heartbeat(time.Now(), standingBy)
			holder.standAside(time.Now())
			holder.frozen = true
			n.expect(t, 900*time.Millisecond, "the holder stops", successor)
			if n.takeovers != round+1 {
				t.Fatalf("%d stops have led to %d takeovers", round+1, n.takeovers)
			}
			holder.frozen = false
		}
	})
}

func TestSettledServersSkipTicksButNoHeartbeat(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		for i := range n.peers {
			n.peers[i].ticks = 0
		}
		for range time.Minute / tickInterval {
			n.run(tickInterval)
			for i, p := range n.peers {
				if age := time.Since(p.lastHeartbeat); age >= heartbeatInterval {
					t.Fatalf("the last heartbeat of server %d is %s old", i, age)
				}
			}
		}
		for i, mostPerSecond := range []int{8, 5, 5} { // the holder also ticks for its announcements
			if ticks := n.peers[i].ticks; ticks > 60*mostPerSecond {
				t.Errorf("server %d has ticked %d times in a minute, want at most %d a second", i, ticks, mostPerSecond)
			}
		}
	})
}

func TestSkippedTicksAreNotAStall(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		holder := &n.peers[0]
		for phase := range 2 * heartbeatInterval / tickInterval {
			n.run(time.Second + phase*tickInterval)
			holder.frozen = true
			n.run(silence - heartbeatInterval - tickInterval)
			holder.frozen = false
			n.expect(t, tickInterval, "the holder has paused briefly", 0)
			if extra := holder.grace.Extra(time.Now()); extra > 0 {
				t.Fatalf("a pause that could not cause a takeover has delayed the next one by %s", extra)
			}
		}
	})
}

func TestAStalledHolderKeepsTheAddressForTwoSeconds(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		holder := &n.peers[0]
		holder.stalled = true
		n.expect(t, 1700*time.Millisecond, "no other server may take over from a stalled holder")
		holder.stalled = false
		n.expect(t, 10*time.Minute, "it continues", 0)
		holder.stalled = true
		n.expect(t, 2400*time.Millisecond, "it hangs", 1)
	})
}

func TestSurveyDelaysNoAnnouncement(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		for range time.Minute / tickInterval {
			n.run(tickInterval)
			if time.Since(n.peers[0].lastAnnouncement) >= silence-heartbeatInterval {
				t.Fatalf("the last announcement is %s old", time.Since(n.peers[0].lastAnnouncement))
			}
		}
	})
}

func TestHoldersWithoutALeaderFindEachOther(t *testing.T) {
	inNetwork(t, neighbortest.Faults{Suppresses: true}, func(t *testing.T, n *network) {
		n.peers[0].Cut = true
		n.expect(t, 10*time.Second, "the holder is cut off", 0, 1)
		n.loseLeader(true)
		n.run(10 * time.Second)
		n.peers[0].Cut = false
		n.expect(t, time.Second, "the cut heals after the leader is lost", 0)
	})
}

func TestHolderMayLearnOfTheLeaderLast(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		n.loseLeader(true)
		n.run(10 * time.Second)
		n.peers[1].leaderless = false
		n.run(2 * time.Second)
		n.loseLeader(false)
		n.expect(t, time.Minute, "all know the leader", 0)
	})
}

func TestTimersAfterStalls(t *testing.T) {
	for name, fault := range map[string]func(*network, *peer){
		"the holder is killed at once": func(_ *network, holder *peer) { holder.killed = true },
		"its power is cut after a calm time": func(n *network, holder *peer) {
			n.run(3 * time.Minute)
			holder.frozen = true
		},
		"it stops at once": func(_ *network, holder *peer) {
			_ = holder.heartbeat(time.Now(), standingBy)
			holder.frozen = true
		},
	} {
		inNetwork(t, neighbortest.Faults{Suppresses: true}, func(t *testing.T, n *network) {
			n.peers[2].delay += tickInterval
			holder := &n.peers[0]
			for range 12 {
				holder.frozen = true
				n.run(time.Second)
				holder.frozen = false
				holder = n.holder(t, 3*time.Second)
			}
			if n.takeovers != 1 {
				t.Fatalf("twelve stalls have moved the address %d times", n.takeovers)
			}
			fault(n, holder)
			n.expect(t, 900*time.Millisecond, name, 0)
		})
	}
}

func TestStarvedServersDoNotPassTheAddressAround(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		random := rand.New(rand.NewPCG(1, 2))
		for i := range 400 { // ten minutes
			for j := range n.peers {
				p := &n.peers[j]
				p.frozen = !p.frozen && random.IntN(2) == 0
				p.leaderless = i%10 < 5 || random.IntN(4) == 0
			}
			n.run(500*time.Millisecond + time.Duration(random.IntN(2000))*time.Millisecond)
		}
		if n.takeovers > 3 {
			t.Errorf("the address has moved %d times", n.takeovers)
		}
	})
}

func TestLastingConflictIsFound(t *testing.T) {
	inNetwork(t, neighbortest.Faults{}, func(t *testing.T, n *network) {
		n.peers[2].killed = true
		n.Faults = neighbortest.Faults{Suppresses: true, DropsFrames: true}
		n.expect(t, 20*time.Second, "the servers cannot hear each other", 0, 1)
		if rival := n.peers[0].conflict.Rival(); rival != n.peers[1].MAC {
			t.Errorf("the rival is %s", rival)
		}
		n.DropsFrames = false
		n.expect(t, 25*time.Second, "the switch passes frames", 0)
		if rival := n.peers[0].conflict.Rival(); rival != (neighbor.MAC{}) {
			t.Errorf("%s is still a rival", rival)
		}
	})
}
