package network

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// checkedPeers is how many peers a node checks: those that follow it by name, in a ring. Up to nine nodes, that is every pair.
	checkedPeers = 8
	// A check comes sooner after one that has failed.
	checkInterval   = 15 * time.Second
	recheckInterval = 4 * time.Second
	// maxFailedChecks in a row outlast the time in which the leader notices a dead peer, and the restart of an agent.
	maxFailedChecks = 4
	// smallProbe fits through any path. usualMTU limits the full-size probe, because TCP finds out by itself about jumbo frames.
	smallProbe = 100
	usualMTU   = 1500
)

// smallerMTUs are the path MTUs that are tried when a full-size probe gets no answer, the largest first.
var smallerMTUs = []int{1492, 1460, 1450, 1420, 1400, 1380, 1360, 1330, 1280}

// PathProblems is what the node has found wrong with the paths to its peers. Each message is empty if there is no such problem.
type PathProblems struct {
	// Unreachable describes the first peer whose pods cannot be reached, and Fault is the likely cause.
	Unreachable string
	Fault       nodenet.Fault
	// Unencrypted describes a peer whose first handshake is missing.
	Unencrypted string
}

// pathReport is the result of the last check.
type pathReport struct {
	problems PathProblems
	// silentRelays has the possible relays that have answered no probe at all for maxFailedChecks, separated by commas.
	silentRelays string
}

// PathProblems returns the result of the last check.
func (n *Network) PathProblems() PathProblems {
	problems := n.pathReport.Load().problems
	if node := n.peering.changeover.awaitedPeer(); node != "" {
		problems.Unencrypted = fmt.Sprintf("pod traffic to node %s is not encrypted yet, because no WireGuard handshake has succeeded", node)
	}
	return problems
}

// PathMTU returns the size of the largest packet that this machine sends to other nodes. The arguments are those of Config.
func PathMTU(nodeIPs dualstack.Addrs, mtu int) (int, error) {
	machine := &node{ips: nodeIPs, maxMTU: mtu, nl: &netlink.Handle{}}
	return machine.pathMTU()
}

// checkedPath is the path to one peer's pods.
type checkedPath struct {
	subnet remoteSubnet
	way    path
	// lacksRelay is set if the two nodes cannot connect, and no third one can help.
	lacksRelay bool
	// mayRelay is set if this node uses a relay, and the peer is one of the candidates.
	mayRelay bool
	// mtu is the path MTU that both nodes assume, of which the tunnel takes headers.
	mtu, headers int
	// minPayload is the size below which the tunnel cannot limit the pods' packets.
	minPayload int
}

// usableMTUs returns those of smallerMTUs that would work as --mtu.
func (c checkedPath) usableMTUs() []int {
	return slices.DeleteFunc(slices.Clone(smallerMTUs), func(mtu int) bool { return mtu-c.headers < c.minPayload })
}

// address returns the peer's own address in its pod subnet, for which its kernel answers.
func (c checkedPath) address() netip.Addr { return c.subnet.prefix.Addr() }

func (c checkedPath) probe(pathMTU int) ping { return ping{c.address(), pathMTU - c.headers} }

// checkPaths sends probes through the pod network until ctx is canceled.
func (n *Network) checkPaths(ctx context.Context) {
	failures := map[string]int{}
	for delay := recheckInterval; sleep.For(ctx, delay); {
		paths := n.pathsToCheck()
		answered, err := n.probePaths(ctx, paths)
		if err != nil {
			n.log.Debug("cannot check the paths to other nodes", "error", err)
			continue
		}
		var report pathReport
		report, failures = summarize(paths, answered, failures)
		if before := n.pathReport.Swap(&report); *before != report {
			n.cfg.PathsChanged()
		}
		delay = checkInterval
		if len(failures) > 0 {
			delay = recheckInterval
		}
	}
}

// summarize judges one check. earlier and failures count the failed checks in a row of each node.
func summarize(paths []checkedPath, answered map[ping]bool, earlier map[string]int) (report pathReport, failures map[string]int) {
	failures = map[string]int{}
	var silentRelays []string
	for _, c := range paths {
		fault, message := c.judge(answered)
		if fault == "" {
			continue
		}
		name := c.subnet.owner.Node
		failures[name] = earlier[name] + 1
		if failures[name] < maxFailedChecks {
			continue
		}
		if c.mayRelay && fault != nodenet.SmallPathMTU {
			silentRelays = append(silentRelays, name)
		}
		if report.problems.Fault == "" {
			report.problems = PathProblems{Fault: fault, Unreachable: message}
		}
	}
	report.silentRelays = strings.Join(silentRelays, ",")
	return report, failures
}

// pathsToCheck returns the paths to the peers that follow this node, and to those that could be its relay. It leaves out the peers
// that are down, and those without an agent that answers probes.
func (n *Network) pathsToCheck() (paths []checkedPath) {
	n.mu.Lock()
	defer n.mu.Unlock()
	ownMTU, err := n.node.pathMTU()
	if err != nil { // Run reports a missing uplink
		return nil
	}
	for way, subnets := range n.peering.byPath {
		for _, s := range subnets {
			if s.owner.IsDown || !s.owner.answersProbes() || s.local.nodeIP != n.cfg.NodeIPs[0] {
				continue
			}
			c := checkedPath{subnet: s, way: way, mtu: min(s.pathMTU(ownMTU), usualMTU)}
			c.minPayload = n.node.minLinkMTU()
			c.lacksRelay = n.peering.encryption.needsRelay(s.peer)
			c.mayRelay = slices.ContainsFunc(n.peering.relayCandidates, func(p Peer) bool { return p.Node == s.owner.Node })
			switch way {
			case overlayPath:
				c.headers = n.overlay.overhead()
			case encryptedPath:
				c.headers = c.mtu - n.node.wireGuardMTU(c.mtu)
			}
			paths = append(paths, c)
		}
	}
	slices.SortFunc(paths, func(a, b checkedPath) int { return cmp.Compare(a.subnet.owner.Node, b.subnet.owner.Node) })
	next := max(0, slices.IndexFunc(paths, func(c checkedPath) bool { return c.subnet.owner.Node > n.cfg.Node }))
	paths = slices.Concat(paths[next:], paths[:next])
	following := paths[:min(len(paths), checkedPeers)]
	relays := slices.DeleteFunc(paths[len(following):], func(c checkedPath) bool { return !c.mayRelay })
	return slices.Concat(following, relays)
}

// answersProbes is false for a virtual node, which has no address in its pod subnet.
func (p *Peer) answersProbes() bool { return p.Overlay != "" }

// probePaths sends a small and a full-size probe on each path. Where only the small one is answered, it tries the sizes in between.
func (n *Network) probePaths(ctx context.Context, paths []checkedPath) (answered map[ping]bool, err error) {
	answered = map[ping]bool{}
	if len(paths) == 0 {
		return answered, nil
	}
	var socket *probeSocket
	err = n.node.enter(func() (err error) {
		socket, err = openProbeSocket(n.node, paths[0].subnet.local.subnet.Addr())
		return err
	})
	if err != nil {
		return nil, err
	}
	defer socket.conn.Close()
	defer context.AfterFunc(ctx, func() { socket.conn.Close() })()

	var first, between []ping
	for _, c := range paths {
		if c.way != noPath && !c.lacksRelay {
			first = append(first, ping{c.address(), smallProbe}, c.probe(c.mtu))
		}
	}
	socket.ping(first, answered)
	for _, c := range paths {
		for _, mtu := range c.usableMTUs() {
			if answered[ping{c.address(), smallProbe}] && !answered[c.probe(c.mtu)] && mtu < c.mtu {
				between = append(between, c.probe(mtu))
			}
		}
	}
	socket.ping(between, answered)
	return answered, ctx.Err()
}

// judge returns empty strings if the path works.
func (c checkedPath) judge(answered map[ping]bool) (nodenet.Fault, string) {
	target := "node " + c.subnet.owner.Node
	if c.subnet.peer != c.subnet.owner {
		target += " through the relay " + c.subnet.peer.Node
	}
	switch {
	case answered[c.probe(c.mtu)]:
		return "", ""
	case !answered[ping{c.address(), smallProbe}]:
		fault, cause := c.causeOfSilence()
		return fault, "cannot reach the pods on " + target + ", because " + cause
	}
	usable := c.usableMTUs()
	fits := slices.IndexFunc(usable, func(mtu int) bool { return answered[c.probe(mtu)] })
	if fits < 0 {
		return nodenet.SmallPathMTU, fmt.Sprintf("large packets to the pods on %s are lost, even with an MTU of %d", target, slices.Min(usable))
	}
	return nodenet.SmallPathMTU, fmt.Sprintf("large packets to the pods on %s are lost, but an MTU of %d works", target, usable[fits])
}

func (c checkedPath) causeOfSilence() (nodenet.Fault, string) {
	switch {
	case c.lacksRelay:
		return nodenet.NoRelay, "NAT is between the two, and no node that is ready has a public address to relay"
	case c.way == encryptedPath:
		return nodenet.WireGuardBlocked, "no answer comes through WireGuard"
	case c.way == overlayPath:
		return nodenet.OverlayBlocked, "no answer comes through VXLAN"
	case c.way == directPath:
		return nodenet.RouteBlocked, "packets with pod addresses get no answer"
	}
	return nodenet.NoRoute, "there is no route to that node"
}
