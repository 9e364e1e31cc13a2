//go:build linux

package proxy

import (
	"context"
	"net/netip"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/linux/nflog"
)

const (
	missGroup = 7201
	// maxMissedPairs bounds the pairs of client and destination between two calls of Counters.
	maxMissedPairs = 4096
	// recentMisses is how many clients are remembered, so that a retransmitted SYN does not count again.
	recentMisses = 256
)

// MissLogger makes the kernel log the connections that it rejects before they reach the proxy: those to a Service without
// endpoints, and those that a NetworkPolicy drops. *network.Network implements it.
type MissLogger interface {
	SetMissGroup(group uint16) error
}

// MissedClients learns of the clients whose connections the kernel rejects. Counters calls it, so it must not block.
type MissedClients interface {
	// Misdirected is called for a port that a Service lacks, or an address that no Service has.
	Misdirected(Miss)
	// Blocked is called for all other misses. It reports whether the client's own NetworkPolicies are the cause.
	Blocked(Miss) bool
}

// Miss is a client whose connections the kernel has rejected.
type Miss struct {
	Client netip.Addr
	To     netip.AddrPort
	// Service is nil unless To has its cluster IP.
	Service *corev1.Service
	// Backends are the endpoints of the Service's port, or To itself if that is not in the range of Services.
	Backends []netip.AddrPort
}

// misses counts the logged connections by their client and destination.
type misses struct {
	mu     sync.Mutex
	counts map[missedPair]uint64

	// recent is a ring that belongs to the reader.
	recent [recentMisses]flow
	next   int
}

type missedPair struct {
	client netip.Addr
	to     netip.AddrPort
}

// watchMisses begins to count the connections that the kernel rejects, until ctx ends. If it cannot, it only logs that. It
// sets the group before it returns, because the rules of NetworkPolicies log only if the group is set when they are made.
func (p *Proxy) watchMisses(ctx context.Context) {
	report := func(err error) {
		if err != nil && ctx.Err() == nil {
			p.log.Info("holt status will not see the connections that this node rejects for lack of endpoints or because of a NetworkPolicy", "error", err)
		}
	}
	var socket *nflog.Socket
	err := p.cfg.Enter(func() (err error) {
		socket, err = nflog.Open(missGroup, maxSynAck)
		return err
	})
	if err != nil {
		report(err)
		return
	}
	if err := p.cfg.Misses.SetMissGroup(missGroup); err != nil {
		socket.Close()
		report(err)
		return
	}
	p.tasks.Go(func() {
		defer socket.Close()
		report(p.misses.read(ctx, socket))
	})
}

// read waits in Go's poller, on a copy of the socket's descriptor, until ctx ends.
func (m *misses) read(ctx context.Context, socket *nflog.Socket) error {
	fd, err := unix.FcntlInt(uintptr(socket.FD), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(fd), "nflog")
	defer file.Close()
	stop := context.AfterFunc(ctx, func() { _ = file.Close() }) // this ends the wait below
	defer stop()
	raw, err := file.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Read(func(uintptr) bool {
		for packet := socket.Receive(); packet != nil; packet = socket.Receive() {
			m.add(packet)
		}
		return false
	})
}

// add notes a SYN. A retransmission shows that its client is still waiting, but does not count as another connection.
func (m *misses) add(packet []byte) {
	syn, ok := parseSegment(packet)
	if !ok {
		return
	}
	connections := uint64(0)
	f := flow{syn.from, syn.to}
	if !slices.Contains(m.recent[:], f) {
		m.recent[m.next] = f
		m.next = (m.next + 1) % recentMisses
		connections = 1
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.counts == nil {
		m.counts = map[missedPair]uint64{}
	}
	pair := missedPair{syn.from.Addr(), syn.to}
	if _, known := m.counts[pair]; known || len(m.counts) < maxMissedPairs {
		m.counts[pair] += connections
	}
}

// creditMisses counts each miss as a failure of its Service, unless the client is at fault. It counts only connections to
// cluster IPs, because outsiders are often rejected on purpose. The caller holds p.updating.
func (p *Proxy) creditMisses() {
	p.misses.mu.Lock()
	counts := p.misses.counts
	p.misses.counts = nil
	p.misses.mu.Unlock()
	if len(counts) == 0 {
		return
	}
	byAddress := map[netip.Addr]*service{}
	for _, s := range p.services {
		for _, text := range value(s.Service).Spec.ClusterIPs {
			if ip, err := netip.ParseAddr(text); err == nil {
				byAddress[ip] = s
			}
		}
	}
	for pair, connections := range counts {
		s := byAddress[pair.to.Addr()]
		miss := Miss{Client: pair.client, To: pair.to, Service: value(s).Service}
		switch {
		case !p.cfg.ServiceRanges().Contains(pair.to.Addr()):
			miss.Backends = []netip.AddrPort{pair.to}
			p.cfg.Clients.Blocked(miss)
		case serviceproxy.ForwardsAllPorts(miss.Service): // a client is waiting for the app to start, which the app reports itself
		case !hasTCPPort(miss.Service, pair.to.Port()):
			p.cfg.Clients.Misdirected(miss)
		default:
			miss.Backends = first(p.table.routes[destination{tcp, pair.to}]).reachable()
			if !p.cfg.Clients.Blocked(miss) {
				s.stats.missed += connections
			}
		}
	}
}

func hasTCPPort(s *corev1.Service, number uint16) bool {
	return s != nil && slices.ContainsFunc(s.Spec.Ports, func(port corev1.ServicePort) bool {
		return port.Protocol == corev1.ProtocolTCP && port.Port == int32(number)
	})
}
