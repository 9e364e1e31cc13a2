package virtualip

import (
	"errors"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestAddressesThatCannotWork(t *testing.T) {
	ns := nstest.New(t)
	nstest.Join(t, ns, "eth0", netip.MustParsePrefix("192.0.2.1/24"), nstest.New(t), "eth0", netip.MustParsePrefix("192.0.2.2/24"))
	ns.Shell(t, "ip route add default via 192.0.2.2")
	ns.Shell(t, "ip address add 198.51.100.1/32 dev eth0")
	ns.Shell(t, "ip address add 198.51.100.4/31 dev eth0")
	ns.Shell(t, "ip address add 198.51.100.8 peer 198.51.100.9 dev eth0")
	for _, c := range []struct{ ip, own, want string }{
		{"192.0.2.1", "192.0.2.1", "already has that address"},
		{"192.0.2.2", "192.0.2.1", "gateway"},
		{"192.0.3.9", "192.0.2.1", "192.0.2.1/24"},
		{"192.0.2.0", "192.0.2.1", "host address"},
		{"192.0.2.255", "192.0.2.1", "host address"},
		{"192.0.2.9", "192.0.2.2", "not assigned to any network interface"},
		{"198.51.100.99", "198.51.100.1", "point-to-point link, so the servers share no network in which an address can move: " + alternatives},
		{"198.51.100.5", "198.51.100.4", "point-to-point"},
		{"198.51.100.99", "198.51.100.8", "point-to-point"},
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
		own := netip.MustParsePrefix(text)
		here := nstest.New(t)
		there := nstest.New(t)
		other := own.Addr().Next()
		ip := own.Addr().Next().Next()
		nstest.Join(t, here, "eth0", own, there, "eth0", netip.PrefixFrom(other, own.Bits()))
		var holder, standby *link
		must(here.Do(func() (err error) {
			holder, err = openLink(ip, own.Addr())
			return err
		}))
		must(there.Do(func() (err error) {
			standby, err = openLink(ip, other)
			return err
		}))
		holder.address.ValidLft = 600 // outlasts a slow test
		must(here.Do(holder.renew))
		for try := 0; ; try++ {
			_ = holder.conn.Send(neighbor.Message{Kind: neighbor.Announcement, Target: ip, Multicast: true}) // a new link drops packets for a moment
			if m, err := standby.conn.Receive(time.Now().Add(tickInterval)); m.Kind == neighbor.Announcement && m.Target == ip {
				break
			} else if try == 600 {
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
