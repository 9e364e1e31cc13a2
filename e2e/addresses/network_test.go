package addresses

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

type machine struct {
	ns        *nstest.NS
	ip        netip.Addr
	mac       neighbor.MAC
	processes []*os.Process
	tap       int // a socket with the packets that enter the switch
}

// network has a bridge for each machine. A trunk links each of them to a spine, which has the client.
type network struct {
	machines []*machine
	client   *neighbor.Conn
	ip       netip.Addr // of the client
	log      *os.File
}

// newNetwork gives both ends of each trunk the options of bridge(8).
func newNetwork(t *testing.T, prefix netip.Prefix, trunk string) *network {
	switches := nstest.New(t)
	n := &network{ip: host(prefix.Addr(), client)}
	switches.Shell(t, "ip link add spine up type bridge mcast_snooping 0")
	plug := func(number int, bridge string) (*machine, neighbor.Link) {
		m := &machine{ns: nstest.New(t), ip: host(prefix.Addr(), number)}
		port := fmt.Sprint("port", number)
		nstest.Join(t, m.ns, "eth0", netip.PrefixFrom(m.ip, prefix.Bits()), switches, port, netip.MustParsePrefix("198.51.100.1/32"))
		switches.Shell(t, fmt.Sprintf("ip link set %s master %s", port, bridge))
		device, err := m.ns.Links().LinkByName("eth0")
		testkit.Must(t, err)
		link, err := neighbor.LinkOf(device, m.ip)
		testkit.Must(t, err)
		m.mac = link.MAC
		m.tap = tap(t, switches, port)
		return m, link
	}
	for i := 1; i <= machines; i++ {
		switches.Shell(t, fmt.Sprintf(`ip link add leaf%[1]d up type bridge mcast_snooping 0; ip link add up%[1]d type veth peer name down%[1]d
			ip link set up%[1]d master leaf%[1]d up; ip link set down%[1]d master spine up
			bridge link set dev up%[1]d %[2]s; bridge link set dev down%[1]d %[2]s`, i, trunk))
		m, _ := plug(i, fmt.Sprint("leaf", i))
		n.machines = append(n.machines, m)
	}
	for _, m := range n.machines { // in a cluster, gossip makes these entries
		for _, other := range n.machines {
			m.ns.Shell(t, fmt.Sprintf("ip neighbor add %s lladdr %s dev eth0", other.ip, other.mac))
		}
	}
	asker, link := plug(client, "spine")
	testkit.Must(t, asker.ns.Do(func() (err error) {
		n.client, err = neighbor.Open(link)
		return err
	}))
	t.Cleanup(func() { _ = n.client.Close() })
	var err error
	n.log, err = os.Create(filepath.Join(t.TempDir(), "log"))
	testkit.Must(t, err)
	t.Cleanup(func() { _ = n.log.Close() })
	return n
}

func (n *network) start(t *testing.T, m *machine, port uint16) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "ELECTION_AT="+netip.AddrPortFrom(m.ip, port).String())
	cmd.Stdout = n.log
	cmd.Stderr = n.log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	testkit.Must(t, m.ns.Do(cmd.Start))
	m.processes = append(m.processes, cmd.Process)
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

func (m *machine) signal(t *testing.T, s syscall.Signal) {
	for _, p := range m.processes {
		testkit.Must(t, p.Signal(s))
	}
}

// holders asks each machine for each address, and returns the machines that answer.
func (n *network) holders(t *testing.T, addresses []netip.Addr) map[netip.Addr][]neighbor.MAC {
	for _, m := range n.machines {
		for _, a := range addresses {
			testkit.Must(t, n.client.Send(neighbor.Message{Kind: neighbor.Request, Target: a, Client: n.ip, Peer: m.mac}))
		}
	}
	holders := map[netip.Addr][]neighbor.MAC{}
	for deadline := time.Now().Add(250 * time.Millisecond); ; {
		m, err := n.client.Receive(deadline)
		if err != nil {
			return holders
		}
		if m.Kind == neighbor.Reply && !m.Frame && !slices.Contains(holders[m.Target], m.Peer) {
			holders[m.Target] = append(holders[m.Target], m.Peer)
		}
	}
}

// tap opens a socket that keeps a port's packets, with the kernel's times, until the test ends.
func tap(t *testing.T, ns *nstest.NS, port string) (fd int) {
	device, err := ns.Links().LinkByName(port)
	testkit.Must(t, err)
	testkit.Must(t, ns.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
		return err
	}))
	t.Cleanup(func() { _ = unix.Close(fd) })
	testkit.Must(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20))
	testkit.Must(t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1))
	testkit.Must(t, unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1))
	all := binary.NativeEndian.Uint16([]byte{0, unix.ETH_P_ALL})
	testkit.Must(t, unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: device.Attrs().Index}))
	return fd
}

// peak returns the largest number of ARP or NDP packets that the machine has sent within a second. It leaves out
// the packets that name the client, because the client has asked for them.
func (m *machine) peak(t *testing.T, client netip.Addr) (peak int) {
	var recent []time.Duration
	packet := make([]byte, 128)
	control := make([]byte, 64)
	for {
		n, _, _, _, err := unix.Recvmsg(m.tap, packet, control, unix.MSG_DONTWAIT)
		if err == unix.EAGAIN {
			return peak
		}
		testkit.Must(t, err)
		kind := binary.BigEndian.Uint16(packet[12:])
		ndp := kind == unix.ETH_P_IPV6 && packet[20] == unix.IPPROTO_ICMPV6 && (packet[54] == 135 || packet[54] == 136)
		if kind != unix.ETH_P_ARP && !ndp || bytes.Contains(packet[:n], client.AsSlice()) {
			continue
		}
		stamp := control[unix.CmsgLen(0):]
		at := time.Duration(binary.NativeEndian.Uint64(stamp))*time.Second + time.Duration(binary.NativeEndian.Uint64(stamp[8:]))
		recent = append(slices.DeleteFunc(recent, func(earlier time.Duration) bool { return at-earlier > time.Second }), at)
		peak = max(peak, len(recent))
	}
}
