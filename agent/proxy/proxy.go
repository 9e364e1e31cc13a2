package proxy

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/proxy/sctp"
	"github.com/holt-project/holt/agent/silence"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/dualstack"
)

// These limits are separate from MaxConns, so DNS and health checks keep working when the proxy is full.
const (
	maxQueries      = 4096
	maxDNSConns     = 1024
	maxHealthChecks = 256
	maxProbes       = 64
)

// Interceptor makes the kernel steer destinations to the proxy. *network.Network implements and documents it.
// If a call fails, it completes the change later by itself.
type Interceptor interface {
	SetListeners(tcp, udp netip.AddrPort) error
	Intercept(protocol uint8, add, remove []netip.AddrPort) error
	Expose(protocol uint8, set map[netip.AddrPort][]netip.Prefix, remove []netip.AddrPort) error
	Reserve(add, remove []netip.Addr) error
}

// Holder makes the kernel hold back the SYN-ACKs of destinations. *network.Network implements and documents it.
type Holder interface {
	SetHoldGroup(group uint16) error
	Hold(add, remove []netip.AddrPort) error
}

// DNS is the cluster's name server. *dns.Server implements it.
type DNS interface {
	// ServeConn answers a TCP client until the client or ctx ends, and closes the connection.
	ServeConn(ctx context.Context, conn net.Conn)
	// AnswerNow appends the answer to a UDP message to dst. It returns false if it would have to wait.
	AnswerNow(dst, message []byte) (answer []byte, ok bool)
	// ServeDatagram returns the answer to a UDP message, or nil.
	ServeDatagram(ctx context.Context, message []byte) []byte
}

// Config describes the node that the proxy serves. The lists have one element for each IP family.
type Config struct {
	Node    string
	NodeIPs dualstack.Addrs
	// ExternalIPs are the node's public addresses, which may be behind 1:1 NAT. There may be none for a family.
	ExternalIPs dualstack.Addrs
	// PodCIDRs are this node's parts of the pod ranges.
	PodCIDRs dualstack.Prefixes
	// PodRanges and ServiceRanges return the ranges of all pods and of ClusterIPs. They are required, and must not block.
	// See UpdateTopology.
	PodRanges, ServiceRanges func() dualstack.Prefixes
	// Nodes returns all nodes. See UpdateTopology. It may be nil.
	Nodes func() []*corev1.Node
	// Secrets are known to the cluster's machines only. Without any the proxy has no tunnels. See SetSecrets.
	Secrets [][]byte
	// Interceptor and Holder are required.
	Interceptor Interceptor
	Holder      Holder
	// Misses may be nil. Otherwise Clients is required too.
	Misses  MissLogger
	Clients MissedClients
	// Translate gets all SCTP routes at the first Update, and after each change of one. It may be nil.
	Translate func([]sctp.Route) error
	// DNS gets the traffic to DNSAddr, even if a Service has that address. Both may be zero.
	DNS     DNS
	DNSAddr netip.AddrPort
	// Answered, unless nil, sees each answer of DNS over UDP. It is called concurrently, and must not block.
	Answered func(client netip.Addr, answer []byte)
	// Permits decides whether a client may reach a backend. It is called concurrently, for each dial and each
	// datagram, and must not block. Nil permits everything.
	Permits func(client netip.Addr, protocol uint8, backend netip.AddrPort) bool
	// Changed gets the new backends of a destination before clients do. An unspecified address means all addresses
	// of the node. Calls do not overlap, and must not modify the list or call the proxy. It may be nil.
	// The only backend of a Service that may sleep, and of the port 0, which means all ports, is serviceproxy.UnknownBackend.
	Changed func(protocol uint8, destination netip.AddrPort, backends []netip.AddrPort)
	// Wake is called again and again while clients wait for a sleeping app, and once for a surge. It is called concurrently, and must
	// not block. It may be nil.
	Wake func(appsleep.WakeRequest)
	// Suspect is called with the address of a backend whose answer to a dial is overdue. It is called concurrently, and must not
	// block. It may be nil. See SetSilence.
	Suspect func(netip.Addr)
	// Inherited holds the previous proxy's sockets, or is nil. Start takes ownership of it. Its TCP connections continue
	// at once, and all other traffic waits for Resume.
	Inherited *Handover
	// MaxConns bounds the TCP connections and UDP sessions. Zero derives it from the limit of open files.
	MaxConns int
	// Loops is the number of event loops for TCP. Zero means DefaultLoops.
	Loops int
	// Enter runs f on a thread of the network namespace to serve. Nil means the process's own.
	Enter func(f func() error) error

	maxWait, sweepInterval, firstDialTimeout time.Duration // tests change them
}

// DefaultLoops leaves half of the cores to the pods whose traffic the loops relay.
func DefaultLoops() int { return min(max(runtime.GOMAXPROCS(0)/2, 1), 16) }

func (c *Config) setDefaults() {
	if c.Enter == nil {
		c.Enter = func(f func() error) error { return f() }
	}
	if c.Nodes == nil {
		c.Nodes = func() []*corev1.Node { return nil }
	}
	if c.Permits == nil {
		c.Permits = func(netip.Addr, uint8, netip.AddrPort) bool { return true }
	}
	if c.Translate == nil {
		c.Translate = func([]sctp.Route) error { return nil }
	}
	if c.Wake == nil {
		c.Wake = func(appsleep.WakeRequest) {}
	}
	if c.Suspect == nil {
		c.Suspect = func(netip.Addr) {}
	}
	c.firstDialTimeout = cmp.Or(c.firstDialTimeout, firstDialTimeout)
	c.sweepInterval = cmp.Or(c.sweepInterval, sweepInterval)
	c.maxWait = cmp.Or(c.maxWait, appsleep.MaxWait)
	if c.Loops <= 0 {
		c.Loops = DefaultLoops()
	}
	if c.MaxConns <= 0 {
		// A connection has two sockets. Half of the files stay for the rest of the agent.
		limit := unix.Rlimit{Cur: 4096}
		_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // on failure, the default above applies
		c.MaxConns = int(min(limit.Cur/4, 1<<18))
	}
}

// dataPath is the state that the TCP loops and the UDP relays share.
type dataPath struct {
	cfg        Config
	table      table
	dialer     dialer
	tunnels    tunnels
	handshakes handshakes
	failures   failures
	nodes      *silence.Latest
	limiter    limiter
	podConns   podConns
	warnings   throttledLog

	resumed    chan struct{}
	holdsLocal atomic.Bool
}

// Proxy relays the connections of Services and host ports. Create it with Start.
type Proxy struct {
	dataPath
	log          *slog.Logger
	cancel       context.CancelFunc
	resume       func()
	tasks        sync.WaitGroup
	healthChecks *handlers
	listeners    []destination
	misses       misses

	updating            sync.Mutex // guards what follows, and orders the changes of the table
	topology            topology
	services            map[types.NamespacedName]*service
	reserved            map[netip.Addr]int
	hostPorts, local    []*route
	hostPortStats       map[types.NamespacedName]*stats
	inheritedStats      map[types.NamespacedName]*stats // nil after Resume
	inheritedAffinities []handedAffinity                // likewise
	loops               []*loop
	relays              []*udpRelay
}

// Start opens the listeners. The caller stops the proxy with Close or HandOver. If Start fails, it closes everything,
// including the inherited sockets.
func Start(cfg Config, log *slog.Logger) (*Proxy, error) {
	cfg.setDefaults()
	defer cfg.Inherited.Close()
	ctx, cancel := context.WithCancel(context.Background())
	p := &Proxy{log: log, cancel: cancel, services: map[types.NamespacedName]*service{}, reserved: map[netip.Addr]int{}}
	p.dataPath = dataPath{
		cfg:      cfg,
		table:    table{cfg: &p.cfg, routes: map[destination][]*route{}, nat: natRoutes{cfg: &p.cfg, routes: map[destination]*route{}}},
		dialer:   dialer{cfg: &p.cfg, table: &p.table},
		tunnels:  tunnels{cfg: &p.cfg, dialer: &p.dialer, probes: p.newHandlers(ctx, maxProbes), log: log},
		failures: failures{until: map[destination]time.Duration{}},
		nodes:    silence.NewLatest(),
		limiter:  limiter{limit: int64(cfg.MaxConns), log: &p.warnings},
		warnings: throttledLog{log: log},
		resumed:  make(chan struct{}),
	}
	p.table.holds.wake = make(chan struct{}, 1)
	p.SetSecrets(cfg.Secrets)
	p.tunnels.stats.name.Name = "(tunnel)"
	p.inheritedStats = map[types.NamespacedName]*stats{p.tunnels.stats.name: &p.tunnels.stats}
	p.inheritedAffinities = value(cfg.Inherited).Affinities
	p.resume = sync.OnceFunc(func() { close(p.resumed) })
	p.dialer.port.Store(rand.Uint32())
	p.healthChecks = p.newHandlers(ctx, maxHealthChecks)
	p.UpdateTopology()

	if err := listen(ctx, p, cmp.Or(cfg.Inherited, &Handover{})); err != nil {
		p.Close()
		return nil, fmt.Errorf("proxy: %w", err)
	}
	// A failure to apply the routes is only logged, because the Interceptor completes the change later.
	p.report(p.table.replace(nil, p.fixedRoutes(ctx)))
	if cfg.Misses != nil {
		p.watchMisses(ctx)
	}
	if cfg.Inherited == nil {
		p.Resume()
	}
	return p, nil
}

func (p *Proxy) newHandlers(ctx context.Context, limit int) *handlers {
	return &handlers{ctx: ctx, tasks: &p.tasks, slots: make(chan struct{}, limit)}
}

// fixedRoutes returns the routes that belong to no Service or pod: those of DNS and of the tunnel exits.
func (p *Proxy) fixedRoutes(ctx context.Context) []*route {
	var routes []*route
	if p.cfg.DNS != nil {
		routes = append(routes,
			&route{to: destination{tcp, p.cfg.DNSAddr}, kind: dnsRoute, stats: &stats{}, serve: p.newHandlers(ctx, maxDNSConns).of(p.cfg.DNS.ServeConn)},
			&route{to: destination{udp, p.cfg.DNSAddr}, kind: dnsRoute, stats: &stats{}})
	}
	if len(p.cfg.Secrets) == 0 {
		return routes
	}
	for _, subnet := range p.cfg.PodCIDRs {
		for _, proto := range []protocol{tcp, udp} {
			routes = append(routes, &route{to: tunnelEnd(proto, subnet), kind: tunnelRoute, stats: &p.tunnels.stats})
		}
	}
	return routes
}

// Close stops listening, resets all relayed connections and waits for the goroutines. It is idempotent.
func (p *Proxy) Close() {
	h := p.stop()
	for _, l := range h.Listeners {
		_ = unix.Shutdown(l.FD, unix.SHUT_RD) // a child between fork and exec would keep it listening
	}
	h.Close()
}
