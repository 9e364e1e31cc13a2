package proxy

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// TunnelAnnotation on a Node says, with any value that is not empty, that its proxy accepts tunnels.
const TunnelAnnotation = "holt.dev/proxy-tunnel"

const (
	// tunnelPort is privileged, so no user's program can take it while the agent is down.
	tunnelPort = 72

	// A header holds the client's address, the backend's address and port, and a MAC. A probe's header has no backend.
	// The header is sent at the start of a TCP connection, and in front of every datagram in both directions.
	signedSize = 16 + 16 + 2
	headerSize = signedSize + 16

	// The exit answers a TCP header, and a probe, with one of these bytes.
	backendRefused  = 0
	backendAccepted = 1

	// A tunnel is probed only while clients need it.
	probeTimeout      = time.Second
	probeTries        = 3
	probeIntervalUp   = 10 * time.Second
	probeIntervalDown = time.Second
)

func sign(key, message []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write(message)
	return mac.Sum(nil)
}

func tunnelKey(secret []byte) []byte { return sign(secret, []byte("holt proxy tunnel v1")) }

// SetSecrets replaces Config.Secrets. The first secret signs the headers of tunnels, and all secrets verify.
func (p *Proxy) SetSecrets(secrets [][]byte) {
	var keys [][]byte
	for _, secret := range secrets {
		keys = append(keys, tunnelKey(secret))
	}
	p.tunnels.keys.Store(&keys)
}

// tunnelEnd returns where the node with this pod subnet accepts tunnels.
func tunnelEnd(proto protocol, subnet netip.Prefix) destination {
	return destination{proto, netip.AddrPortFrom(subnet.Addr(), tunnelPort)}
}

// tunnels carry the address of an outside client from the entry node to the exit, which is the backend's node.
type tunnels struct {
	cfg    *Config
	dialer *dialer
	keys   atomic.Pointer[[][]byte]
	probes *handlers
	log    *slog.Logger
	stats  stats // of this node as an exit
	exits  atomic.Pointer[map[destination]*exit]
}

// exit is another node's end of tunnels.
type exit struct {
	to        destination
	down      atomic.Bool
	probing   atomic.Bool
	lastProbe atomic.Int64 // uptime
}

// setNodes updates the list of exits, and keeps the state of those that remain. It must not be called concurrently.
func (t *tunnels) setNodes(nodes []*corev1.Node) {
	old := value(t.exits.Load())
	exits := map[destination]*exit{}
	for _, n := range nodes {
		if n.Name == t.cfg.Node || n.Annotations[TunnelAnnotation] == "" || len(t.cfg.Secrets) == 0 {
			continue
		}
		for _, subnet := range dualstack.PodSubnets(n) {
			for _, to := range []destination{tunnelEnd(tcp, subnet), tunnelEnd(udp, subnet)} {
				exits[to] = old[to]
				if exits[to] == nil {
					exits[to] = &exit{to: to}
				}
			}
		}
	}
	t.exits.Store(&exits)
}

// exitFor returns the exit through which a client reaches a backend, or nil for a direct dial.
func (t *tunnels) exitFor(client netip.Addr, backend destination) *exit {
	if t.cfg.isInside(client) {
		return nil
	}
	subnet := t.cfg.subnetOf(backend.addr.Addr())
	if backend.addr.Addr() == subnet.Addr() { // a detour to a pod with hostNetwork, which no exit serves
		return nil
	}
	e := (*t.exits.Load())[tunnelEnd(backend.protocol, subnet)]
	if e == nil || !t.isUp(e) {
		return nil
	}
	return e
}

// isUp returns the last known state, and starts a probe if one is due.
func (t *tunnels) isUp(e *exit) bool {
	down := e.down.Load()
	interval := probeIntervalUp
	if down {
		interval = probeIntervalDown
	}
	last := time.Duration(e.lastProbe.Load())
	probeIsDue := last == 0 || uptime()-last > interval
	if probeIsDue && e.probing.CompareAndSwap(false, true) {
		if !t.probes.start(func(ctx context.Context) { t.probe(ctx, e) }) {
			e.probing.Store(false)
		}
	}
	return !down
}

func (t *tunnels) probe(ctx context.Context, e *exit) {
	up := false
	for try := 0; !up && try < probeTries; try++ {
		up = t.answers(ctx, e)
		if ctx.Err() != nil {
			return
		}
	}
	t.setUp(e, up)
	e.lastProbe.Store(int64(uptime()))
	e.probing.Store(false)
}

// answers reports whether the exit responds to a probe in time. Any error counts as no response.
func (t *tunnels) answers(ctx context.Context, e *exit) bool {
	fd, header, err := t.dial(e, netip.Addr{}, netip.AddrPort{})
	if err != nil {
		return false
	}
	conn := os.NewFile(uintptr(fd), "tunnel")
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	_ = conn.SetDeadline(time.Now().Add(probeTimeout)) // fails only on a closed socket, whose write fails too
	_, err = conn.Write(header)
	if err == nil {
		_, err = conn.Read(header)
	}
	return err == nil
}

// setUp records whether an exit is up, and logs a change.
func (t *tunnels) setUp(e *exit, up bool) {
	wasDown := e.down.Swap(!up)
	switch {
	case up && wasDown:
		t.log.Info("another node's proxy is responding again", "address", e.to.addr, "protocol", e.to.protocol)
	case !up && !wasDown:
		t.log.Warn("another node's proxy is not responding, so its pods see this node's address instead of the client's; "+
			"check the agent and the firewall on the other node",
			"address", e.to.addr, "protocol", e.to.protocol)
	}
}

// dial connects to an exit, and returns the header to send.
func (t *tunnels) dial(e *exit, client netip.Addr, backend netip.AddrPort) (int, []byte, error) {
	fd, from, err := t.dialer.dialFrom(t.cfg.gateway(e.to.addr.Addr()), e.to)
	if err != nil {
		return -1, nil, err
	}
	clientIP := client.As16()
	backendIP := backend.Addr().As16()
	header := make([]byte, 0, headerSize)
	header = append(header, clientIP[:]...)
	header = append(header, backendIP[:]...)
	header = binary.BigEndian.AppendUint16(header, backend.Port())
	signingKey := (*t.keys.Load())[0]
	header = append(header, mac(signingKey, e.to.protocol, from, header)...)
	return fd, header, nil
}

// mac authenticates a header. It covers the entry's address and port too, so a recorded header cannot be replayed from
// elsewhere.
func mac(key []byte, proto protocol, entry netip.AddrPort, signed []byte) []byte {
	return sign(key, entry.AppendTo(append([]byte{byte(proto)}, signed...)))[:headerSize-signedSize]
}

// isEntry reports whether an address is the first of a pod subnet. No pod can send from such an address.
func (t *tunnels) isEntry(ip netip.Addr) bool {
	return t.cfg.PodRanges().Contains(ip) && ip == t.cfg.subnetOf(ip).Addr()
}

// verify checks a header, and returns its client and a route to its backend. The route is nil if the header does not come
// from one of the cluster's proxies. It has no backend unless the header asks for a pod of this node.
func (t *tunnels) verify(proto protocol, entry netip.AddrPort, header []byte) (netip.Addr, *route) {
	signed := func(key []byte) bool {
		return hmac.Equal(header[signedSize:headerSize], mac(key, proto, entry, header[:signedSize]))
	}
	if len(header) < headerSize || !t.isEntry(entry.Addr()) || !slices.ContainsFunc(*t.keys.Load(), signed) {
		return netip.Addr{}, nil
	}
	client := netip.AddrFrom16([16]byte(header)).Unmap()
	ip := netip.AddrFrom16([16]byte(header[16:])).Unmap()
	r := &route{to: destination{protocol: proto}, kind: tunnelRoute, stats: &t.stats}
	if t.cfg.PodCIDRs.Contains(ip) && ip != t.cfg.gateway(ip) && ip.Is4() == client.Is4() {
		r.backends = []netip.AddrPort{netip.AddrPortFrom(ip, binary.BigEndian.Uint16(header[32:]))}
		r.inside = r.backends
	}
	return client, r
}
