package nstest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/testkit"
)

// NS is one network namespace. It is gone when its test ends and the last socket in it is closed.
type NS struct {
	fd netns.NsHandle
	nl *netlink.Handle
}

// New creates a namespace whose loopback is up. It needs root: see testkit.RequireRoot.
func New(t testing.TB) *NS {
	t.Helper()
	testkit.RequireRoot(t)
	created, err := thread.NewNetwork()
	if err != nil {
		t.Fatalf("make a network namespace: %v", err)
	}
	fd := netns.NsHandle(created)
	nl, err := netlink.NewHandleAt(fd, unix.NETLINK_ROUTE)
	if err != nil {
		t.Fatalf("open netlink in the namespace: %v", err)
	}
	n := &NS{fd: fd, nl: nl}
	t.Cleanup(func() {
		nl.Close()
		_ = fd.Close()
	})
	lo, err := nl.LinkByName("lo")
	if err == nil {
		err = nl.LinkSetUp(lo)
	}
	if err != nil {
		t.Fatalf("raise the loopback: %v", err)
	}
	return n
}

// Path names the namespace for code in this process that wants a file.
func (n *NS) Path() string { return fmt.Sprintf("/proc/self/fd/%d", int(n.fd)) }

// Links is netlink inside the namespace.
func (n *NS) Links() *netlink.Handle { return n.nl }

// Do runs f on a thread inside the namespace and returns its error. Sockets opened by f itself stay in
// the namespace; goroutines started by f do not run in it.
func (n *NS) Do(f func() error) error { return thread.InNetwork(int(n.fd), f) }

// version makes a listener serve one family: "[::]:80" only IPv6, and ":80" only IPv4.
func version(addr string) string {
	if strings.HasPrefix(addr, "[") {
		return "6"
	}
	return "4"
}

// Listen opens a TCP listener inside the namespace; it is closed when the test ends.
func (n *NS) Listen(t testing.TB, addr string) net.Listener {
	t.Helper()
	var l net.Listener
	err := n.Do(func() (err error) {
		l, err = net.Listen("tcp"+version(addr), addr)
		return err
	})
	if err != nil {
		t.Fatalf("listen on %s in the namespace: %v", addr, err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// ListenPacket opens a UDP socket inside the namespace; it is closed when the test ends.
func (n *NS) ListenPacket(t testing.TB, addr string) net.PacketConn {
	t.Helper()
	var c net.PacketConn
	err := n.Do(func() (err error) {
		c, err = net.ListenPacket("udp"+version(addr), addr)
		return err
	})
	if err != nil {
		t.Fatalf("listen on %s/udp in the namespace: %v", addr, err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Dial connects from inside the namespace; network is as for net.Dial.
func (n *NS) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	var c net.Conn
	err := n.Do(func() (err error) {
		c, err = new(net.Dialer).DialContext(ctx, network, addr)
		return err
	})
	return c, err
}

// Join links a to b by a cable whose ends carry these addresses, for example 192.0.2.1/24.
func Join(t testing.TB, a *NS, aName string, aAddr netip.Prefix, b *NS, bName string, bAddr netip.Prefix) {
	t.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = aName
	cable := &netlink.Veth{LinkAttrs: attrs, PeerName: bName, PeerNamespace: netlink.NsFd(b.fd)}
	if err := a.nl.LinkAdd(cable); err != nil {
		t.Fatalf("lay a cable: %v", err)
	}
	a.raise(t, aName)
	b.raise(t, bName)
	a.awaitCarrier(t, aName)
	b.awaitCarrier(t, bName)
	a.Address(t, aName, aAddr)
	b.Address(t, bName, bAddr)
}

// awaitCarrier waits until a link that was brought up can send. Until then, the kernel may drop its packets for up to a
// second.
func (n *NS) awaitCarrier(t testing.TB, link string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		l, err := n.nl.LinkByName(link)
		if err == nil && l.Attrs().OperState == netlink.OperUp {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s does not come up: %v", link, err)
		}
	}
}

// raise brings a link up. Its link-local address skips duplicate detection, because forwarding needs it as a source.
func (n *NS) raise(t testing.TB, link string) netlink.Link {
	t.Helper()
	l, err := n.nl.LinkByName(link)
	if err != nil {
		t.Fatalf("find %s: %v", link, err)
	}
	err = n.Do(func() error { return os.WriteFile("/proc/sys/net/ipv6/conf/"+link+"/accept_dad", []byte("0"), 0o644) })
	if err == nil || errors.Is(err, os.ErrNotExist) {
		err = n.nl.LinkSetUp(l)
	}
	if err != nil {
		t.Fatalf("raise %s: %v", link, err)
	}
	return l
}

// Address gives a link of the namespace an address and brings it up. An IPv6 address needs the link's other end up.
func (n *NS) Address(t testing.TB, link string, addr netip.Prefix) {
	t.Helper()
	a := &netlink.Addr{IPNet: &net.IPNet{IP: addr.Addr().AsSlice(), Mask: net.CIDRMask(addr.Bits(), addr.Addr().BitLen())}}
	if addr.Addr().Is6() {
		a.Flags = unix.IFA_F_NODAD
	}
	if err := n.nl.AddrAdd(n.raise(t, link), a); err != nil {
		t.Fatalf("give %s the address %s: %v", link, addr, err)
	}
	// The kernel makes an IPv6 address local a moment later.
	for deadline := time.Now().Add(time.Minute); addr.Addr().Is6() && addr.Addr().IsGlobalUnicast(); time.Sleep(time.Millisecond) {
		if way, err := n.nl.RouteGet(a.IP); err == nil && way[0].Type == unix.RTN_LOCAL {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s does not become an address of %s", addr, link)
		}
	}
}

// DefaultVia sets the namespace's default route to a gateway.
func (n *NS) DefaultVia(t testing.TB, gateway netip.Addr) {
	t.Helper()
	if err := n.nl.RouteAdd(&netlink.Route{Gw: gateway.AsSlice()}); err != nil {
		t.Fatalf("route by default over %s: %v", gateway, err)
	}
}
