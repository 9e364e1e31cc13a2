package network

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/holt-project/holt/agent/network/wireguard"
	"github.com/holt-project/holt/internal/dualstack"
)

// Network is a node's part of the pod network. Create it with Setup.
type Network struct {
	cfg       Config
	log       *slog.Logger
	node      *node
	tables    *tables
	filter    *filter
	firewalls []*firewalls
	wakeups   *wakeups

	podRanges     atomic.Pointer[dualstack.Prefixes]
	serviceRanges atomic.Pointer[dualstack.Prefixes]
	failure       atomic.Pointer[error]
	pathReport    atomic.Pointer[pathReport]

	mu         sync.Mutex // one change of links and routes at a time; guards what follows
	leases     []*leases  // in the order of the families
	links      *links
	overlay    *overlay
	peering    *peering
	forwarding forwarding
	// unreadRoutes counts down to the next periodic reading of the routes.
	unreadRoutes int
}

// Setup prepares the calling thread's network namespace. It turns on forwarding, routes the service range and the replies
// to transparent sockets, and masquerades traffic from pods to the outside. Calling it again does not disturb running
// pods. The caller must call Close, which leaves the kernel's configuration in place. If Setup fails, it closes its own
// sockets, and leaves what it has configured so far.
func Setup(ctx context.Context, cfg Config, log *slog.Logger) (*Network, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.StateDir, 0o700); err != nil {
		return nil, fmt.Errorf("network: create the state directory: %w", err)
	}

	// The thread is locked, so that the namespace that is opened is also the namespace that is prepared.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	node, err := openNode(cfg.NodeIPs)
	if err != nil {
		return nil, err
	}

	n := newNetwork(cfg, node, log)
	attached, err := n.links.list()
	if err != nil {
		n.Close()
		return nil, err
	}
	for _, s := range cfg.stacks() {
		l, err := openLeases(cfg.StateDir, s.subnet, len(attached) > 0)
		if err != nil {
			n.Close()
			return nil, err
		}
		n.leases = append(n.leases, l)
	}
	if err := n.setup(); err != nil {
		n.Close()
		return nil, fmt.Errorf("network: set up: %w", err)
	}
	return n, nil
}

func newNetwork(cfg Config, node *node, log *slog.Logger) *Network {
	cfg.Overlay = cmp.Or(cfg.Overlay, OverlayAuto)
	if cfg.AddressesChanged == nil {
		cfg.AddressesChanged = func() {}
	}
	if cfg.PathsChanged == nil {
		cfg.PathsChanged = func() {}
	}
	node.maxMTU = cfg.MTU
	if cfg.Warn == nil {
		cfg.Warn = func(string, string) {}
	}
	overlay := &overlay{node: node, use: cfg.Overlay, stacks: cfg.stacks()}
	encryption := &encryption{cfg: cfg, node: node, warned: map[string]bool{}}
	if cfg.hasKey() {
		encryption.device = &wireguard.Device{PrivateKey: cfg.WireGuardKey, Links: node.nl, Enter: node.enter, Log: log}
	}
	wakeups := &wakeups{signal: make(chan struct{}, 1)}
	tables := &tables{node: node, wake: wakeups.forTables}
	filter := newFilter(cfg, tables)
	n := &Network{
		cfg:     cfg,
		log:     log,
		node:    node,
		overlay: overlay,
		wakeups: wakeups,
		tables:  tables,
		filter:  filter,
		links:   &links{node: node, overlay: overlay, encryption: encryption, attaching: map[string]bool{}},
		peering: &peering{
			cfg:        cfg,
			node:       node,
			overlay:    overlay,
			encryption: encryption,
			filter:     filter,
			changeover: changeover{wake: make(chan struct{}, 1)},
			probers:    map[int]*prober{},
			routed:     map[netip.Addr]bool{},
		},
	}
	for _, s := range cfg.stacks() {
		n.firewalls = append(n.firewalls, newFirewalls(s, cfg.Warn, log))
		n.peering.probers[familyOf(s.nodeIP)] = &prober{peers: map[netip.Addr]*probeState{}}
	}
	n.pathReport.Store(&pathReport{})
	n.podRanges.Store(&cfg.ClusterCIDRs)
	n.serviceRanges.Store(&cfg.ServiceCIDRs)
	n.KeepTable(tableName, n.filter.ensure)
	return n
}

// setup runs in the node's namespace. It also removes the rules and routes of an earlier configuration or release.
func (n *Network) setup() error {
	if err := checkIPv6(n.cfg.NodeIPs); err != nil {
		return err
	}
	if err := checkTableIsFree(n.node); err != nil {
		return err
	}
	if err := setLoopbackUp(n.node.nl); err != nil {
		return err
	}
	for _, ip := range n.node.ips {
		if _, err := n.node.uplink(ip); err != nil {
			return err
		}
	}
	if err := n.peering.encryption.start(); err != nil {
		return err
	}
	read, err := n.tables.conn()
	if err != nil {
		return err
	}
	// A table that cannot be read counts as inactive, so it is replaced instead of inherited.
	n.filter.inherited.Store(n.cfg.Inherit && isActive(read))
	if _, err := n.ensureRouting(); err != nil {
		return err
	}
	senders, err := n.overlay.previousPeers()
	if err != nil {
		return err
	}
	routed, err := previousPublicPeers(n.node)
	if err != nil {
		return err
	}
	n.filter.replaceNodes(append(senders, routed...))
	n.filter.sets.forgetChanges()
	return n.filter.setLayout(func(*layout) {})
}

// Close releases the file descriptors. It changes nothing in the kernel, so pods keep their network.
func (n *Network) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.peering.encryption.close()
	n.node.close()
}
