package virtualip

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/grace"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

const (
	yieldWarning    = "this new cluster leaves the address"
	outsiderWarning = "a server outside this cluster"
	oldClusterAge   = 100 * 24 * time.Hour
)

func membersAt(hosts ...byte) (members []netip.AddrPort) {
	for _, host := range hosts {
		members = append(members, netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, host}), 1))
	}
	return members
}

// boot starts server i as part of a cluster of this age, and returns its log. Like a real server, it sends its heartbeats
// only to the members.
func (n *network) boot(i byte, age time.Duration, members ...byte) *strings.Builder {
	log := &strings.Builder{}
	p := &n.peers[i]
	p.killed = false
	p.Inbox = nil
	p.contender = contender{
		election: election{self: p.MAC, delay: turnInterval, processState: func(time.Time, netip.Addr) grace.State { return grace.Unknown }},
		ip:       netip.MustParseAddr("192.0.2.10"),
		own:      membersAt(i)[0].Addr(),
		outsiders: &outsiders{
			members: func() []netip.AddrPort { return membersAt(members...) },
			created: time.Now().Add(-age),
			log:     slog.New(slog.NewTextHandler(log, nil)),
		},
		send: func(m neighbor.Message) error {
			var receivers []neighbor.MAC
			for _, member := range members {
				receivers = append(receivers, n.peers[member].MAC)
			}
			n.Send(p.Port, m, receivers...)
			return nil
		},
	}
	return log
}

// afterPowerCut runs a test in a network whose servers are all off. Server 0 has the lowest MAC, so it wins every tie.
func afterPowerCut(t *testing.T, test func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{}
		for i := range n.peers {
			n.peers[i].Port = n.Plug()
			n.peers[i].killed = true
		}
		test(t, n)
	})
}

func expectWarnings(t *testing.T, log *strings.Builder, text string, want int) {
	t.Helper()
	if got := strings.Count(log.String(), text); got != want {
		t.Errorf("the log has %q %d times, want %d:\n%s", text, got, want, log)
	}
}

func TestANewClusterGivesTheAddressBack(t *testing.T) {
	for name, members := range map[string][]byte{"its server was a member": {0, 1, 2}, "its server is unknown": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			afterPowerCut(t, func(t *testing.T, n *network) {
				log := n.boot(0, 0, 0)
				n.expect(t, 10*time.Second, "the empty server boots first", 0)
				n.boot(1, oldClusterAge, members...)
				n.boot(2, oldClusterAge, members...)
				n.expect(t, 2*time.Second, "the real cluster has a quorum", 1)
				n.loseLeader(true)
				n.peers[0].leaderless = false
				n.expect(t, 5*time.Minute, "the real cluster has no leader", 1)
				n.loseLeader(false)
				n.peers[1].killed = true
				n.expect(t, 5*time.Second, "the holder is killed", 2)
				expectWarnings(t, log, yieldWarning, 1)
				n.peers[2].killed = true
				n.expect(t, outsiderMemory+2*time.Second, "the real cluster is gone", 0)
			})
		})
	}
}

func TestANewClusterDoesNotUseAnotherOnesRestart(t *testing.T) {
	afterPowerCut(t, func(t *testing.T, n *network) {
		n.boot(1, time.Hour, 1)
		n.expect(t, 2*time.Second, "the real cluster boots first", 1)
		n.boot(0, 0, 0)
		n.expect(t, time.Minute, "a machine is installed without --join", 1)
		n.peers[1].killed = true
		n.expect(t, 30*time.Second, "the real server restarts")
		n.boot(1, time.Hour, 1)
		n.expect(t, 2*time.Second, "it is back", 1)
	})
}

func TestOneOfTwoNewClustersHoldsTheAddress(t *testing.T) {
	afterPowerCut(t, func(t *testing.T, n *network) {
		n.boot(0, 0, 0)
		n.boot(1, 0, 1)
		n.expect(t, 2*time.Second, "both claim it in the same tick", 0)
		n.expect(t, 5*time.Minute, "nothing happens", 0)
	})
}

func TestAnOldClusterOfOneServerKeepsTheAddress(t *testing.T) {
	afterPowerCut(t, func(t *testing.T, n *network) {
		holderLog := n.boot(0, oldClusterAge, 0)
		n.run(2 * time.Second)
		otherLog := n.boot(1, 0, 1, 2)
		n.boot(2, 0, 1, 2)
		n.expect(t, time.Minute, "a larger cluster uses the same address", 0)
		expectWarnings(t, holderLog, outsiderWarning, 1)
		expectWarnings(t, otherLog, outsiderWarning, 1)
	})
}

func TestARemovedServerDoesNotDisplaceTheLastOne(t *testing.T) {
	afterPowerCut(t, func(t *testing.T, n *network) {
		log := n.boot(0, 0, 0, 1)
		n.boot(1, 0, 0, 1)
		n.run(2 * time.Second)
		n.peers[0].outsiders.members = func() []netip.AddrPort { return membersAt(0) }
		n.expect(t, 3*time.Second, "the removed server has not exited yet", 0)
		expectWarnings(t, log, "WARN", 0)
	})
}

// compete runs a server's part in the election in a network namespace, until the test is over.
func compete(t *testing.T, ns *nstest.NS, ip, own netip.Addr, cluster Cluster) {
	cluster.KnowsLeader = func() bool { return true }
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- ns.Do(func() error {
			address, err := Open(ip, own, slog.New(slog.NewTextHandler(t.Output(), nil)))
			if err != nil {
				return err
			}
			address.Run(ctx, cluster)
			return address.Close()
		})
	}()
	t.Cleanup(func() {
		cancel()
		testkit.Must(t, <-done)
	})
}

func TestANewClusterGivesTheAddressBackOnARealLink(t *testing.T) {
	empty := nstest.New(t)
	established := nstest.New(t)
	ip := netip.MustParseAddr("192.0.2.10")
	emptyAddress := netip.MustParsePrefix("192.0.2.1/24")
	establishedAddress := netip.MustParsePrefix("192.0.2.2/24")
	nstest.Join(t, empty, "eth0", emptyAddress, established, "eth0", establishedAddress)
	holds := func(ns *nstest.NS) bool {
		return strings.Contains(ns.Shell(t, "ip address show dev eth0"), "192.0.2.10/32")
	}

	compete(t, empty, ip, emptyAddress.Addr(), Cluster{Created: time.Now(), Members: func() []netip.AddrPort { return membersAt(1) }})
	testkit.Await(t, "the new cluster holds the address", func() bool { return holds(empty) })
	compete(t, established, ip, establishedAddress.Addr(), Cluster{Members: func() []netip.AddrPort { return membersAt(2, 3) }})
	testkit.Await(t, "only the established cluster holds the address", func() bool { return holds(established) && !holds(empty) })
}
