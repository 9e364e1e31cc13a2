package network

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// repairDelay lets all notifications about one change arrive. minRepairInterval limits the work on a busy node.
	repairDelay       = 10 * time.Millisecond
	minRepairInterval = 300 * time.Millisecond
	// resyncInterval is the time between full passes, which retry failed repairs and find changes that send no
	// notification, such as those of iptables-legacy.
	resyncInterval = 10 * time.Second
	// routesPerResync limits the average cost of full passes. The more subnets the peers have, the fewer passes read all
	// routes.
	routesPerResync = 100
)

var routingGroups = map[int][]int{
	unix.AF_INET:  {unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV4_NETCONF},
	unix.AF_INET6: {unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV6_NETCONF},
}

// Run keeps the node's network working until ctx is canceled. It restores whatever other programs remove, opens other
// firewalls for pods, and probes the peers. It returns an error only if it cannot start, and must return before Close is
// called.
func (n *Network) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := n.node.enter(func() error { return n.startWatchers(ctx, &tasks) }); err != nil {
		return fmt.Errorf("network: %w", err)
	}
	tasks.Go(func() { n.finishChangeovers(ctx) })
	tasks.Go(func() { n.checkPaths(ctx) })
	resync := time.NewTimer(sleep.ToBeat(resyncInterval))
	defer resync.Stop()

	var failure string
	full := true
	for ctx.Err() == nil {
		err := n.node.enter(func() error { return n.repair(full) })
		// A failed pass is retried at the next wakeup. An error that repeats is logged only once.
		if err != nil && err.Error() != failure {
			n.log.Error("cannot restore the node's network configuration; retrying", "error", err)
		}
		failure = fmt.Sprint(err)
		n.failure.Store(&err)
		sleep.For(ctx, minRepairInterval)
		select {
		case <-n.wakeups.signal:
			full = false
			sleep.For(ctx, repairDelay)
		case <-resync.C:
			full = true
			resync.Reset(sleep.ToBeat(resyncInterval))
		case <-ctx.Done():
		}
	}
	return nil
}

// Failure returns the error of Run's last pass, which means that a table, rule or route is missing from the kernel. A
// change that fails triggers a pass, so it shows up here too.
func (n *Network) Failure() error {
	if err := n.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// startWatchers starts the goroutines that read notifications and probes. It runs in the node's namespace. Even if it
// fails, the caller must cancel ctx, which closes the sockets, and wait for tasks.
func (n *Network) startWatchers(ctx context.Context, tasks *sync.WaitGroup) error {
	start := func(socket io.Closer, read func()) {
		context.AfterFunc(ctx, func() { _ = socket.Close() }) // only unblocks read
		tasks.Go(read)
	}
	routing := []int{unix.RTNLGRP_LINK}
	for _, family := range n.node.families() {
		routing = append(routing, routingGroups[family]...)
	}
	subscriptions := map[int]struct {
		groups []int
		wake   func(notification []byte)
	}{
		unix.NETLINK_ROUTE:     {routing, n.wakeups.forNotification},
		unix.NETLINK_NETFILTER: {[]int{unix.NFNLGRP_NFTABLES}, func([]byte) { n.wakeups.forTables() }},
	}
	for protocol, w := range subscriptions {
		socket, err := subscribe(protocol, w.groups)
		if err != nil {
			return fmt.Errorf("subscribe to netlink notifications: %w", err)
		}
		start(socket, func() {
			// Only the headers are read, because repair reads the state itself. The next full pass makes up for an overflow.
			var headers [unix.SizeofNlMsghdr + unix.SizeofRtMsg]byte
			for ctx.Err() == nil {
				clear(headers[:])
				if _, err := socket.Read(headers[:]); err != nil {
					sleep.For(ctx, repairDelay) // pause, then wake anyway, because a notification may have been lost
				}
				w.wake(headers[:])
			}
		})
	}

	if n.cfg.Overlay != OverlayAuto {
		return nil
	}
	for _, s := range n.cfg.stacks() {
		socket, err := openProbeSocket(n.node, s.subnet.Addr())
		if err != nil {
			return err
		}
		changed := func(node string, filtered bool) { n.reroute(s.nodeIP, node, filtered) }
		start(socket.conn, func() { n.peering.probers[familyOf(s.nodeIP)].run(ctx, socket, changed) })
	}
	return nil
}

func subscribe(protocol int, groups []int) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, fmt.Errorf("open a socket: %w", err)
	}
	addr := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, group := range groups {
		addr.Groups |= 1 << (group - 1)
	}
	// An overflow leaves a full queue, which wakes the reader without an error.
	if err := unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_NO_ENOBUFS, 1); err != nil {
		return nil, errors.Join(fmt.Errorf("set NETLINK_NO_ENOBUFS: %w", err), unix.Close(fd))
	}
	if err := unix.Bind(fd, addr); err != nil {
		return nil, errors.Join(fmt.Errorf("bind: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "netlink"), nil
}

// wakeups asks Run for a pass, and records what that pass has to check, so that a change to a Service does not cost a
// pass over all routes.
type wakeups struct {
	signal    chan struct{}
	routing   atomic.Bool
	firewalls atomic.Bool // the pod ranges have changed
	paths     atomic.Bool // the way to a peer's address may have changed
}

// forNotification decides from the headers of an rtnetlink notification what the next pass has to check.
func (w *wakeups) forNotification(headers []byte) {
	const protocolAt = unix.SizeofNlMsghdr + 5 // rtm_protocol
	kind := binary.NativeEndian.Uint16(headers[4:])
	own := headers[protocolAt] == routeProtocol
	switch {
	case kind == unix.RTM_NEWROUTE && own:
		return
	case kind == unix.RTM_DELROUTE && own, kind == unix.RTM_NEWLINK, kind == unix.RTM_DELLINK:
		// These happen whenever a pod starts or stops, and do not justify looking up all peers again.
	default:
		w.paths.Store(true)
	}
	w.forRouting()
}

func (w *wakeups) forRouting() {
	w.routing.Store(true)
	w.forTables()
}

func (w *wakeups) forTables() {
	select {
	case w.signal <- struct{}{}:
	default:
	}
}

// reroute applies a new result of the probe.
func (n *Network) reroute(family netip.Addr, node string, filtered bool) {
	if filtered {
		n.log.Info("the underlying network drops pod traffic to this peer; using the overlay instead", "peer", node, "family", dualstack.Family(family))
	} else {
		n.log.Info("the underlying network delivers pod traffic to this peer; leaving the overlay and routing directly", "peer", node, "family", dualstack.Family(family))
	}
	n.choosePathsAgain()
}

func (n *Network) choosePathsAgain() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.peering.set(n.peering.subnets) != nil {
		n.wakeups.forRouting() // Run tries again, and logs the error once
	}
}

// repair is one pass of Run, in the node's namespace. Unless it is full, it reads routes and firewalls only after a change.
// A step that fails does not stop the later ones, and the errors are returned together.
func (n *Network) repair(full bool) error {
	restored, foreign, err := n.tables.ensure()
	if full && n.routesAreDue() {
		n.wakeups.paths.Store(true)
		n.wakeups.routing.Store(true)
	}
	if n.wakeups.routing.Swap(false) {
		written, routingErr := n.ensureRouting()
		restored = append(restored, written...)
		err = errors.Join(err, routingErr)
		if routingErr != nil {
			n.wakeups.routing.Store(true) // try again in the next pass
		}
	}
	if len(restored) > 0 {
		n.log.Warn("another program changed the node's network; the configuration was restored", "restored", strings.Join(restored, ", "))
	}
	podRangesChanged := n.wakeups.firewalls.Swap(false)
	if podRangesChanged || full || foreign {
		for _, f := range n.firewalls {
			// check logs its own failures, so they are not part of err.
			f.check(n.PodRanges())
		}
	}
	return err
}

// routesAreDue counts a full pass, and reports whether it reads the routes. The first pass does.
func (n *Network) routesAreDue() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.unreadRoutes -= routesPerResync
	if n.unreadRoutes > 0 {
		return false
	}
	n.unreadRoutes = len(n.peering.subnets)
	return true
}

// ensureRouting writes any missing sysctls, rules and routes, and returns the names of the steps that changed something. A
// step that fails does not stop the later ones, but no step runs if no uplink is found or the routes cannot be read. It
// must run in the node's namespace.
func (n *Network) ensureRouting() (written []string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var errs []error
	uplinks := map[netip.Addr]string{}
	for _, ip := range n.node.ips {
		if link, err := n.node.uplink(ip); err != nil {
			errs = append(errs, err)
		} else {
			uplinks[ip] = link.Attrs().Name
		}
	}
	if len(uplinks) == 0 { // the loss of one family's address does not stop the repair of the other family
		return nil, errors.Join(errs...)
	}
	if n.wakeups.paths.Swap(false) {
		clear(n.peering.routed)
	}
	rs, err := n.peering.read()
	if err != nil {
		return nil, err
	}

	steps := []struct {
		name   string
		ensure func() (changed bool, err error)
	}{
		{"forwarding", func() (bool, error) { return n.forwarding.ensure(uplinks) }},
		{"local routes", func() (bool, error) { return ensureFixed(n, rs) }},
		{"policy rules", func() (bool, error) { return ensureRules(n.node) }},
		{"routes to pods", func() (bool, error) { return n.links.restore(rs, n.leases) }},
		{"routes to other nodes", func() (bool, error) { return n.peering.ensure(rs) }},
	}
	for _, step := range steps {
		changed, err := step.ensure()
		if changed {
			written = append(written, step.name)
		}
		errs = append(errs, err)
	}
	return written, errors.Join(errs...)
}
