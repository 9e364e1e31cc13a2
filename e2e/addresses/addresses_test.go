package addresses

import (
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/testkit"
)

func TestOneHolderAndLittleARP(t *testing.T) {
	testkit.Slow(t)
	testkit.RequireRoot(t)
	for name, c := range map[string]struct{ prefix, trunk string }{
		"IPv4 with suppression":                  {"192.0.2.0/24", "neigh_suppress on"},
		"IPv6 with suppression and no broadcast": {"2001:db8::/64", "neigh_suppress on bcast_flood off mcast_flood off"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := newNetwork(t, netip.MustParsePrefix(c.prefix), c.trunk)
			for _, m := range n.machines {
				n.start(t, m, serverPort)
				n.start(t, m, agentPort)
			}
			n.awaitHolders(t, nil)
			before := n.takeovers(t)
			const stalls = 4
			for range stalls {
				holder := n.awaitHolders(t, nil)
				holder.signal(t, syscall.SIGSTOP)
				<-time.After(1100 * time.Millisecond)
				holder.signal(t, syscall.SIGCONT)
			}
			holder := n.awaitHolders(t, nil)
			if moves := n.takeovers(t) - before; moves >= stalls {
				t.Errorf("%d stalls have caused %d takeovers of the virtual IP", stalls, moves)
			}
			holder.signal(t, syscall.SIGKILL)
			n.awaitHolders(t, holder)
			for _, m := range n.machines {
				peak := m.peak(t, n.ip)
				t.Logf("%s has sent at most %d packets in a second", m.ip, peak)
				if m == holder && peak == 0 || peak >= 10 {
					t.Fail()
				}
			}
		})
	}
}

// awaitHolders waits until each address has one holder twice in a row, other than not. It returns the virtual IP's holder.
func (n *network) awaitHolders(t *testing.T, not *machine) *machine {
	t.Helper()
	addresses := []netip.Addr{host(n.ip, virtualIP)}
	for i := range balancers {
		addresses = append(addresses, host(n.ip, firstBalancer+i))
	}
	var last map[netip.Addr][]neighbor.MAC
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		holders := n.holders(t, addresses)
		wrong := func(a netip.Addr) bool { return len(holders[a]) != 1 || not != nil && holders[a][0] == not.mac }
		if !slices.ContainsFunc(addresses, wrong) && maps.EqualFunc(last, holders, slices.Equal) {
			return n.machines[slices.IndexFunc(n.machines, func(m *machine) bool { return m.mac == holders[addresses[0]][0] })]
		}
		last = holders
	}
	t.Fatalf("the holders are %v; the log says:\n%s", last, n.logged(t))
	return nil
}

func (n *network) logged(t *testing.T) string {
	text, err := os.ReadFile(n.log.Name())
	testkit.Must(t, err)
	return string(text)
}

func (n *network) takeovers(t *testing.T) int {
	return strings.Count(n.logged(t), "this server holds the virtual IP")
}
