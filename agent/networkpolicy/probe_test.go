package networkpolicy_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

const (
	tcp  = corev1.ProtocolTCP
	udp  = corev1.ProtocolUDP
	sctp = corev1.ProtocolSCTP
)

// host is a pod, a node or a machine outside. It answers with its name on the ports 80 and 81.
type host struct {
	name  string
	ns    *nstest.NS
	addrs dualstack.Addrs
	node  *node // of a pod
	pod   *corev1.Pod

	udpSockets map[netip.AddrPort]net.PacketConn
}

var (
	// sctpArrivals maps the payload of each SCTP packet to the name of its receiver. The kernel may lack SCTP sockets.
	sctpArrivals sync.Map
	// probesSent gives each probe a source port of its own, so it belongs to no tracked connection.
	probesSent int
)

func newHost(t *testing.T, name string, ns *nstest.NS, addrs dualstack.Addrs) *host {
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	receive := func(c net.PacketConn, f func(string, net.Addr)) {
		tasks.Go(func() {
			for buf := make([]byte, 256); ; {
				n, from, err := c.ReadFrom(buf)
				if err != nil {
					return
				}
				f(string(buf[:n]), from)
			}
		})
	}
	udpSockets := map[netip.AddrPort]net.PacketConn{}
	for family, addr := range addrs {
		for _, port := range []uint16{80, 81} {
			at := netip.AddrPortFrom(addr, port)
			listener := ns.Listen(t, at.String())
			socket := ns.ListenPacket(t, at.String())
			udpSockets[at] = socket
			receive(socket, func(_ string, from net.Addr) { _, _ = socket.WriteTo([]byte(name), from) })
			tasks.Go(func() {
				for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
					_, _ = io.WriteString(conn, name)
					_ = conn.Close()
				}
			})
		}
		testkit.Must(t, ns.Do(func() error {
			raw, err := net.ListenPacket([]string{"ip4:132", "ip6:132"}[family], addr.String())
			if err == nil {
				t.Cleanup(func() { _ = raw.Close() })
				receive(raw, func(packet string, _ net.Addr) { sctpArrivals.Store(packet, name) })
			}
			return err
		}))
	}
	return &host{name: name, ns: ns, addrs: addrs, udpSockets: udpSockets}
}

// replyAgain sends one more answer to a UDP probe, as a slow server would.
func (h *host) replyAgain(t *testing.T, p *probe) {
	source, err := unix.Getsockname(p.fd)
	testkit.Must(t, err)
	var client net.UDPAddr
	switch source := source.(type) {
	case *unix.SockaddrInet4:
		client = net.UDPAddr{IP: source.Addr[:], Port: source.Port}
	case *unix.SockaddrInet6:
		client = net.UDPAddr{IP: source.Addr[:], Port: source.Port}
	}
	_, err = h.udpSockets[p.to].WriteTo([]byte(h.name), &client)
	testkit.Must(t, err)
}

// probe is one attempt to connect. It must be dropped, unless want names the hosts that may answer.
type probe struct {
	from     *host
	protocol corev1.Protocol
	to       netip.AddrPort
	want     []string

	fd     int
	packet []byte
}

func (p *probe) String() string { return fmt.Sprintf("%s to %s/%s", p.from.name, p.to, p.protocol) }

func sockaddr(addr netip.Addr, port uint16) (domain int, _ unix.Sockaddr) {
	if addr.Is4() {
		return unix.AF_INET, &unix.SockaddrInet4{Addr: addr.As4(), Port: int(port)}
	}
	return unix.AF_INET6, &unix.SockaddrInet6{Addr: addr.As16(), Port: int(port)}
}

func (p *probe) send(t *testing.T) {
	domain, to := sockaddr(p.to.Addr(), p.to.Port())
	kind := map[corev1.Protocol][2]int{tcp: {unix.SOCK_STREAM}, udp: {unix.SOCK_DGRAM}, sctp: {unix.SOCK_RAW, unix.IPPROTO_SCTP}}[p.protocol]
	testkit.Must(t, p.from.ns.Do(func() (err error) {
		p.fd, err = unix.Socket(domain, kind[0]|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, kind[1])
		return err
	}))
	var port uint16
	for err := error(unix.EADDRINUSE); err == unix.EADDRINUSE; probesSent++ {
		port = uint16(32768 + probesSent%30000)
		_, from := sockaddr(dualstack.Unspecified(p.to.Addr()), port)
		err = unix.Bind(p.fd, from)
	}
	if err := unix.Connect(p.fd, to); err != unix.EINPROGRESS {
		testkit.Must(t, err)
	}
	p.packet = fmt.Appendf(binary.BigEndian.AppendUint32(nil, uint32(port)<<16|uint32(p.to.Port())), "%016d", probesSent)
	if p.protocol != tcp {
		_, _ = unix.Write(p.fd, p.packet) // a lost packet is sent again
	}
}

// result returns the name of the host that answered, and whether anything has come back, such as a handshake or an error.
func (p *probe) result() (name string, reacted bool) {
	if p.protocol == sctp {
		value, ok := sctpArrivals.Load(string(p.packet))
		name, _ = value.(string)
		return name, ok
	}
	buf := make([]byte, 64)
	n, err := unix.Read(p.fd, buf)
	if n > 0 && p.to == dnsAddr {
		return "dns", true
	}
	_, unconnected := unix.Getpeername(p.fd)
	return string(buf[:max(n, 0)]), err != unix.EAGAIN || p.protocol == tcp && unconnected == nil
}

// check waits for the permitted probes. The other probes were sent before, and must have had no reaction by then.
func check(t *testing.T, probes ...*probe) {
	t.Helper()
	var refused []*probe
	for _, p := range probes {
		if len(p.want) == 0 {
			p.send(t)
			refused = append(refused, p)
			defer unix.Close(p.fd)
		}
	}
	for _, p := range probes {
		if len(p.want) > 0 {
			if got := p.await(t); !slices.Contains(p.want, got) {
				t.Fatalf("%s: answered by %q, want one of %q", p, got, p.want)
			}
		}
	}
	<-time.After(10 * time.Millisecond)
	for _, p := range refused {
		if name, reacted := p.result(); reacted {
			t.Fatalf("%s was not dropped; the answer is %q", p, name)
		}
	}
}

func (p *probe) await(t *testing.T) (name string) {
	for patience := 100 * time.Millisecond; name == "" && patience < 20*time.Second; patience *= 2 {
		p.send(t)
		for start := time.Now(); name == "" && time.Since(start) < patience; name, _ = p.result() {
			_, _ = unix.Ppoll([]unix.PollFd{{Fd: int32(p.fd), Events: unix.POLLIN}}, &unix.Timespec{Nsec: 100_000}, nil)
		}
		_ = unix.Close(p.fd)
	}
	return name
}
