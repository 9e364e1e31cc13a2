package check

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// findingsIn runs a check in a network namespace.
func findingsIn(t *testing.T, ns *nstest.NS, m machine.Machine, check func(*checker)) []Finding {
	t.Helper()
	c := &checker{machine: m, files: os.DirFS("/")}
	testkit.Must(t, ns.Do(func() (err error) {
		c.network, err = machine.ReadNetwork()
		check(c)
		return err
	}))
	return c.findings
}

const threeLinks = `for link in docker0 eth0 eth1; do ip link add $link up type veth peer name peer-$link; ip link set peer-$link up; done
	ip address add 172.17.0.1/16 dev docker0; ip address add 10.0.0.2/24 dev eth1`

func TestPublicPortsAreListed(t *testing.T) {
	ns := nstest.New(t)
	ns.Shell(t, threeLinks)
	ns.Listen(t, ":22")
	ns.Listen(t, "[::]:22")
	ns.Listen(t, "127.0.0.1:25")
	ns.Listen(t, "10.0.0.2:5432")
	if got := findingsIn(t, ns, testMachine(""), publicPorts); len(got) != 1 || !strings.Contains(got[0].Message, "no network interface") {
		t.Errorf("without a public address: %v", got)
	}

	ns.Shell(t, "ip address add 198.51.100.2/24 dev eth0")
	ns.ListenPacket(t, "198.51.100.2:53")
	name, err := os.ReadFile("/proc/self/comm")
	testkit.Must(t, err)
	var got strings.Builder
	for _, f := range findingsIn(t, ns, testMachine(""), publicPorts) {
		fmt.Fprintln(&got, f.Message)
	}
	want := fmt.Sprintf("22/tcp is open on all addresses, by %s53/udp is open on 198.51.100.2, by %[1]s", name)
	if got.String() != want {
		t.Errorf("got:\n%swant:\n%s", &got, want)
	}
}

func TestPortsBehindOneToOneNATAreListed(t *testing.T) {
	ns := nstest.New(t)
	ns.Shell(t, threeLinks+"; ip route add default via 10.0.0.1")
	ns.Listen(t, "10.0.0.2:6443")
	ns.Listen(t, "172.17.0.1:5432")
	m := testMachine("")
	m.Server.Settings = map[string]string{"node-external-ip": "198.51.100.2"}
	if got := findingsIn(t, ns, m, publicPorts); len(got) != 1 || !strings.HasPrefix(got[0].Message, "6443/tcp is open on 198.51.100.2, ") {
		t.Errorf("got %v", got)
	}
}

func TestAPrivateAddressIsSuggested(t *testing.T) {
	ns := nstest.New(t)
	ns.Shell(t, threeLinks+"; ip address add 198.51.100.2/24 dev eth0; ip route add default via 10.0.0.1")
	m := testMachine("")
	if got := findingsIn(t, ns, m, privateAddress); len(got) != 0 {
		t.Errorf("with a private default route: %v", got)
	}
	ns.Shell(t, "ip route replace default via 198.51.100.1")
	if got := findingsIn(t, ns, m, privateAddress); len(got) != 1 || !strings.Contains(got[0].Remedy, "--bind 10.0.0.2 ") {
		t.Errorf("with a public default route: %v", got)
	}
	m.Server.Settings["bind"] = "198.51.100.2"
	if got := findingsIn(t, ns, m, privateAddress); len(got) != 0 {
		t.Errorf("with a chosen address: %v", got)
	}
}

func TestAPublicMachineNeedsWireGuard(t *testing.T) {
	for _, tc := range []struct{ address, file, want string }{
		{"10.0.0.2", "nothing", "[{ ok this machine has neither"},
		{"192.168.1.10", "dev/net/tun", "[{ ok the kernel's WireGuard was not found"},
		{"198.51.100.2", "nothing", "[{ warning this machine has a public address"},
		{"198.51.100.2", "dev/net/tun", "[{ ok the kernel's WireGuard was not found"},
		{"198.51.100.2", "sys/module/wireguard", "[]"},
		{"198.51.100.2", "lib/modules/6/modules.dep", "[]"},
	} {
		c := &checker{files: fstest.MapFS{releaseFile[1:]: {Data: []byte("6")}, tc.file: {Data: []byte("net/wireguard.ko.xz:")}}}
		c.network.Addresses = []netlink.Addr{{IPNet: &net.IPNet{IP: net.ParseIP(tc.address)}}}
		encryption(c)
		if got := fmt.Sprint(c.findings); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s with %s: %s", tc.address, tc.file, got)
		}
	}
}
