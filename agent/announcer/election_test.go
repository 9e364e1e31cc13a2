package announcer

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/holt-project/holt/internal/neighbor"
)

// peer is a node in a simulated network. Its number is its rank.
type peer struct {
	elections                   []*election
	cut, leaderless, ineligible bool
}

type network struct {
	peers [8]peer
	queue []func()
	sent  int
}

func newNetwork(addresses int) *network {
	n := &network{}
	for i := range n.peers {
		for a := range addresses {
			n.peers[i].elections = append(n.peers[i].elections, &election{address: netip.AddrFrom4([4]byte{192, 0, 2, byte(a)}),
				self: neighbor.MAC{2, byte(i)}, rank: i, send: func(m neighbor.Message) { n.send(i, a, m) }})
		}
	}
	return n
}

func (n *network) send(from, address int, m neighbor.Message) {
	n.sent++
	to := m.Peer
	m.Peer = n.peers[from].elections[address].self
	for i, p := range n.peers {
		if e := p.elections[address]; i != from && !p.cut && !n.peers[from].cut && (m.Multicast || e.self == to) {
			n.queue = append(n.queue, func() { e.receive(m) })
		}
	}
}

// run lets time pass with the slowest ticks, and returns the reachable nodes that hold an address.
func (n *network) run(d time.Duration) (holders []int, held int) {
	for range d / (tickInterval + tickJitter) {
		for _, p := range slices.Backward(n.peers[:]) {
			for _, e := range p.elections {
				e.eligible = !p.ineligible
			}
			for tickAll(p.elections, map[bool]connectivity{false: steady, true: cutOff}[p.leaderless]); len(n.queue) > 0; n.queue = n.queue[1:] {
				n.queue[0]()
			}
		}
	}
	for i, p := range n.peers {
		for _, e := range p.elections {
			if e.holds && !p.cut {
				holders, held = append(holders, i), held+1
			}
		}
	}
	return slices.Compact(holders), held
}

func TestElection(t *testing.T) {
	const addresses = 50
	n := newNetwork(addresses)
	after := func(d time.Duration, why string, want int) {
		t.Helper()
		if got, held := n.run(d); !slices.Equal(got, []int{want}) || held != addresses {
			t.Fatalf("%s: nodes %v hold %d addresses, want node %d", why, got, held, want)
		}
	}
	leaderless := func(all bool) {
		for i := range n.peers {
			n.peers[i].leaderless = all
		}
	}
	after(2*time.Second, "all start together", 0)
	n.sent = 0
	if after(time.Minute, "nothing happens", 0); n.sent > 60*100 {
		t.Errorf("an idle minute takes %d packets", n.sent)
	}
	n.peers[0].cut, n.peers[0].leaderless = true, true
	after(2*time.Second, "the holder is cut off", 1)
	n.peers[0].cut, n.peers[0].leaderless = false, false
	after(time.Second, "it is back", 1)
	n.peers[1].ineligible = true
	after(time.Second, "the holder loses its backend", 0)
	n.peers[0].leaderless = true
	after(2*time.Second, "only the holder reaches no server", 2)
	leaderless(true)
	after(time.Minute, "no node reaches a server", 2)
	leaderless(false)
	after(time.Minute, "the servers are back", 2)
	leaderless(true)
	for i := range 7 {
		n.peers[i].cut = true
	}
	after(2500*time.Millisecond, "the holder dies with the servers and all other standbys", 7)
}

func TestElectionSettlesAfterAnyFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := newNetwork(1)
		for range 40 {
			p := &n.peers[rapid.IntRange(0, len(n.peers)-1).Draw(t, "node")]
			p.cut, p.leaderless, p.ineligible = rapid.Bool().Draw(t, "cut"), rapid.Bool().Draw(t, "leaderless"), rapid.Bool().Draw(t, "ineligible")
			n.run(time.Duration(rapid.IntRange(0, 3000).Draw(t, "ms")) * time.Millisecond)
		}
		n.peers[3] = peer{elections: n.peers[3].elections}
		first, _ := n.run(15 * time.Second)
		later, _ := n.run(15 * time.Second)
		if len(first) != 1 || !slices.Equal(first, later) || !n.peers[first[0]].elections[0].claims {
			t.Fatalf("the holders are %v, and then %v", first, later)
		}
	})
}
