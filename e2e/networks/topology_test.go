package networks

import (
	"fmt"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// outsider is the address of the test itself, which is also every site's gateway.
const outsider = "192.0.2.1"

func linesAreSlow() bool { return os.Getenv("HOLT_TARGET") == "e2e-networks" }

var lastPublic atomic.Int32

// newPublicIP takes its addresses from a range for documentation.
func newPublicIP() string { return fmt.Sprint("198.51.100.", lastPublic.Add(1)) }

// site is a namespace with a line to the internet. Its end is eth0.
type site struct {
	*nstest.NS
	publicIP string
	// line is the name of the internet's end.
	line string
}

// newSite returns a site with a routed /32.
func newSite(t *testing.T) *site {
	s := &site{NS: nstest.New(t), publicIP: newPublicIP()}
	s.line = fmt.Sprint("line", netip.MustParseAddr(s.publicIP).As4()[3])
	if linesAreSlow() {
		s.laySlowLine(t)
	} else {
		// Without offloading, packets have the size that they would have on a wire.
		s.Shell(t, fmt.Sprintf("ip link add eth0 gso_max_segs 1 type veth peer name %s gso_max_segs 1 netns %d", s.line, os.Getpid()))
	}
	testkit.Must(t, shell(fmt.Sprintf("ip link set %[1]s up; ip route add %s dev %[1]s", s.line, s.publicIP)))
	s.Shell(t, fmt.Sprintf("ip link set eth0 up; ip address add %s/32 dev eth0; ip route add default via %s dev eth0 onlink", s.publicIP, outsider))
	return s
}

func (s *site) laySlowLine(t *testing.T) {
	line, err := harness.NewSlowLine(unix.IFF_TUN, s.line, "eth0", s.Do)
	testkit.Must(t, err)
	t.Cleanup(func() { line.Close() })
}

// drop makes the internet drop the site's packets that match an nftables expression, until undo is called.
func (s *site) drop(t *testing.T, match string) (undo func()) {
	testkit.Must(t, shell(fmt.Sprintf(`nft 'add table ip %[1]s; add chain ip %[1]s c { type filter hook forward priority 0; }
		add rule ip %[1]s c iifname %[1]s %[2]s drop; add rule ip %[1]s c oifname %[1]s %[2]s drop'`, s.line, match)))
	return func() { testkit.Must(t, shell("nft delete table ip "+s.line)) }
}

// attach gives a machine a /32 behind a router, and a route to a range.
func attach(t *testing.T, router, machine *nstest.NS, link, address, gateway, routed string) {
	port := fmt.Sprint("port", netip.MustParseAddr(address).As4()[3])
	nstest.Join(t, machine, link, netip.MustParsePrefix(address+"/32"), router, port, netip.MustParsePrefix(gateway+"/32"))
	router.Shell(t, fmt.Sprintf("sysctl -qw net.ipv4.ip_forward=1; ip route add %s dev %s", address, port))
	machine.Shell(t, fmt.Sprintf("ip route add %s via %s dev %s onlink", routed, gateway, link))
}

// rent returns a machine with a public /32.
func rent(t *testing.T, name string) *machine {
	s := newSite(t)
	return &machine{NS: s.NS, site: s, name: name, ip: s.publicIP, publicIP: s.publicIP}
}

// addToPrivateLink gives a rented machine a second interface with a smaller MTU, and makes its address the cluster address.
func addToPrivateLink(t *testing.T, router *nstest.NS, m *machine, address string) {
	attach(t, router, m.NS, "eth1", address, "10.0.0.1", "10.0.0.0/16")
	m.Shell(t, "ip link set eth1 mtu 1450")
	m.ip = address
}

// newNAT returns a router that has the chains in and out for address translation. It forwards nothing untranslated from outside.
func newNAT(t *testing.T) *site {
	router := newSite(t)
	router.Shell(t, `nft 'add table ip nat; add chain ip nat in { type nat hook prerouting priority -100; }
		add chain ip nat out { type nat hook postrouting priority 100; }'`)
	return router
}

// launch returns a cloud machine whose public address the router maps to a private one, without hairpinning.
func launch(t *testing.T, cloud *site, name, address string) *machine {
	m := &machine{NS: nstest.New(t), site: cloud, name: name, ip: address, publicIP: newPublicIP()}
	attach(t, cloud.NS, m.NS, "eth0", address, "172.31.0.254", "default")
	cloud.Shell(t, fmt.Sprintf(`ip address add %[1]s/32 dev eth0
		nft 'add rule ip nat in iifname eth0 ip daddr %[1]s dnat to %[2]s; add rule ip nat out oifname eth0 ip saddr %[2]s snat to %[1]s'`, m.publicIP, address))
	testkit.Must(t, shell(fmt.Sprintf("ip route add %s dev %s", m.publicIP, cloud.line)))
	return m
}

// atHome returns a machine behind a router that lets nothing in. All homes use the same address.
func atHome(t *testing.T, name string) *machine {
	router := newNAT(t)
	m := &machine{NS: nstest.New(t), site: router, name: name, ip: "192.168.1.10"}
	attach(t, router.NS, m.NS, "eth0", m.ip, "192.168.1.1", "default")
	router.Shell(t, "nft add rule ip nat out oifname eth0 masquerade random")
	return m
}
