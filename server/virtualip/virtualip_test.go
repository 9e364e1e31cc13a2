package virtualip

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/nstest"
)

// peer is a server in a simulated network.
type peer struct {
	election
	frozen, cut, leaderless bool
	inbox                   net.HardwareAddr
}

type network struct {
	now   time.Time
	peers [3]peer
}

// after runs the network for a while and checks which of the running servers hold the address then.
func (n *network) after(t *testing.T, d time.Duration, why string, want ...int) {
	t.Helper()
	for end := n.now.Add(d); n.now.Before(end); n.now = n.now.Add(tickInterval) {
		for i := range n.peers {
			if p := &n.peers[i]; !p.frozen {
				p.step(n.now, !p.cut && !p.leaderless, p.inbox)
				p.inbox = nil
			}
		}
		for i, from := range slices.Backward(n.peers[:]) {
			for j := range n.peers {
				if from.claims && !from.frozen && !from.cut && !n.peers[j].cut && i != j && n.now.Truncate(announceInterval).Equal(n.now) {
					n.peers[j].inbox = from.self
				}
			}
		}
	}
	var got []int
	for i, p := range n.peers {
		if p.holds && !p.frozen {
			got = append(got, i)
		}
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s: servers %v hold the address, want %v", why, got, want)
	}
}

func TestElection(t *testing.T) {
	n := &network{now: time.Unix(1000, 0)}
	for i := range n.peers {
		n.peers[i].election = election{self: net.HardwareAddr{byte(i)}, delay: maxDelay}
	}
	n.after(t, 2*time.Second, "all start together", 0)
	n.peers[0].frozen = true
	n.after(t, time.Second, "the holder freezes", 1)
	n.peers[0].frozen = false
	n.after(t, time.Minute, "it wakes up", 1)
	n.peers[0].frozen, n.peers[1].cut = true, true
	n.after(t, time.Minute, "the holder is cut off", 1, 2)
	n.peers[0].frozen, n.peers[1].cut = false, false
	n.after(t, time.Second, "it is back", 2)
	for i := range n.peers {
		n.peers[i].leaderless = true
	}
	n.after(t, time.Minute, "there is no leader", 2)
	n.peers[1].leaderless = false
	n.after(t, 2*time.Second, "only another server knows a leader", 1)
}

func TestAddressesThatCannotWork(t *testing.T) {
	ns := nstest.New(t)
	nstest.Join(t, ns, "eth0", netip.MustParsePrefix("192.0.2.1/24"), nstest.New(t), "eth0", netip.MustParsePrefix("192.0.2.2/24"))
	ns.Shell(t, "ip route add default via 192.0.2.2")
	for _, c := range []struct{ ip, own, want string }{
		{"192.0.2.1", "192.0.2.1", "has that address already"},
		{"192.0.2.2", "192.0.2.1", "gateway"},
		{"192.0.3.9", "192.0.2.1", "192.0.2.1/24"},
		{"192.0.2.0", "192.0.2.1", "host address"},
		{"192.0.2.255", "192.0.2.1", "host address"},
		{"192.0.2.9", "192.0.2.2", "no interface has"},
		{"127.0.0.9", "127.0.0.1", "--tls-san"},
	} {
		err := ns.Do(func() error {
			_, err := openLink(netip.MustParseAddr(c.ip), netip.MustParseAddr(c.own))
			return err
		})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s beside %s: %v, want %q", c.ip, c.own, err, c.want)
		}
	}
}

func TestHolderIsHeardAndReached(t *testing.T) {
	for _, text := range []string{"192.0.2.1/24", "2001:db8::1/64"} {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
		}
		own, here, there := netip.MustParsePrefix(text), nstest.New(t), nstest.New(t)
		other, ip := own.Addr().Next(), own.Addr().Next().Next()
		nstest.Join(t, here, "eth0", own, there, "eth0", netip.PrefixFrom(other, own.Bits()))
		var holder, standby *link
		must(here.Do(func() (err error) { holder, err = openLink(ip, own.Addr()); return err }))
		must(there.Do(func() (err error) { standby, err = openLink(ip, other); return err }))
		holder.address.ValidLft = 600 // outlasts a slow test
		must(here.Do(holder.renew))
		for try := 0; ; try++ {
			_ = holder.announce() // a new link drops packets for a moment
			if from, err := standby.receive(tickInterval); from != nil {
				break
			} else if err != nil || try == 600 {
				t.Fatalf("%s is not announced: %v", ip, err)
			}
		}
		if _, err := there.Dial(t.Context(), "tcp", netip.AddrPortFrom(ip, 1).String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("%s is not reached: %v", ip, err)
		}
		if way := here.Shell(t, "ip route get "+other.String()); !strings.Contains(way, "src "+own.Addr().String()) {
			t.Errorf("the holder connects by %s", way)
		}
		must(errors.Join(here.Do(holder.release), holder.conn.Close(), standby.conn.Close()))
	}
}
