package diagnosis

import (
	"cmp"
	"fmt"
	"iter"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
)

var (
	allowWireGuard = fmt.Sprintf("allow UDP port %d between these machines, in their firewalls, at the provider and in any home router", ports.WireGuard)
	pathAdvice     = map[nodenet.Fault]string{
		nodenet.SmallPathMTU:     "set --mtu to a size that works on the agent of either node, or let the network between them carry larger packets",
		nodenet.WireGuardBlocked: allowWireGuard + "; behind 1:1 NAT, check --node-external-ip",
		nodenet.OverlayBlocked: fmt.Sprintf("allow UDP port %d between these machines, and ICMP echo from the pod range; "+
			"if there is NAT between them, start the agent behind it with --outside always", ports.VXLAN),
		nodenet.RouteBlocked: "allow all traffic from the pod range in both machines' firewalls, or start both agents with --overlay always",
		nodenet.NoRoute:      "check the routes between these machines, and the agent's log",
		nodenet.NoRelay:      "add a node with a public address, or forward the WireGuard port to one of the two and set its --wireguard-endpoint",
	}
)

// networkCondition reports a condition about the network between machines. It ignores any other.
func (v visit) networkCondition(n *corev1.Node, c corev1.NodeCondition) {
	switch c.Type {
	case nodenet.APIUnreachable:
		v.fail("cannot reach any server's API, so it gets no new pods, and the status of its pods is out of date",
			"allow the servers' API port from this machine; if it is open, look for a path that drops large packets", "holt check   # on "+v.key.Name)
	case nodenet.GossipUnavailable:
		if c.Reason == nodenet.NoTunnel {
			v.fail("has no tunnel to the leader, so logs, exec, metrics, backups and volume moves fail for its pods",
				"check that this machine can reach the API port of every server, and read the agent's log", "journalctl -u 'holt@*'   # on "+v.key.Name)
		}
	case nodenet.PodsUnreachable:
		if hasBrokenPath(n) {
			v.fail(c.Message, cmp.Or(pathAdvice[nodenet.Fault(c.Reason)], pathAdvice[nodenet.NoRoute]), v.kubectl("describe"))
		}
	case nodenet.EncryptionPending:
		v.warn(c.Message, allowWireGuard, v.kubectl("describe"))
	}
}

// brokenPaths warns if a ready pod of a Service runs on a node whose pod network is broken. A survey lists that for the node.
func (v visit) brokenPaths(s *corev1.Service) {
	if v.Survey {
		return
	}
	for node := range v.nodesOfReadyEndpoints(s) {
		if hasBrokenPath(node) {
			v.addFinding(holtapi.Finding{
				Severity: holtapi.SeverityWarning, Problem: problem.PodNetworkBroken,
				Cause:   fmt.Sprintf("has a pod on node %s, whose pod network is broken, so requests through other nodes can fail", node.Name),
				Next:    "repair the network between the nodes",
				Command: "holt why node/" + node.Name,
			})
			return
		}
	}
}

// hasBrokenPath does not believe a node that reaches no server, because that node could not withdraw its report.
func hasBrokenPath(node *corev1.Node) bool {
	return hasCondition(node, nodenet.PodsUnreachable) && !hasCondition(node, nodenet.APIUnreachable)
}

func hasCondition(node *corev1.Node, kind corev1.NodeConditionType) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == kind && c.Status == corev1.ConditionTrue
	})
}

// nodesOfReadyEndpoints yields the node of each ready endpoint of a Service that has a node.
func (v visit) nodesOfReadyEndpoints(s *corev1.Service) iter.Seq[*corev1.Node] {
	return func(yield func(*corev1.Node) bool) {
		if !v.may(endpointSlices, s.Namespace, "") {
			return
		}
		for o := range v.View.ByIndex(endpointSlices, kinds.ByService, s.Namespace+"/"+s.Name) {
			for _, endpoint := range o.Value.(*discoveryv1.EndpointSlice).Endpoints {
				node, exists := v.View.Get(fsm.Key{Resource: "nodes", Name: ptr.Deref(endpoint.NodeName, "")})
				if !exists || !ptr.Deref(endpoint.Conditions.Ready, true) {
					continue
				}
				if !yield(node.Value.(*corev1.Node)) {
					return
				}
			}
		}
	}
}

// unpublishedBackends reports a load balancer that forwards only to local pods, if all its pods are on nodes that it does not list.
func (v visit) unpublishedBackends(s *corev1.Service) {
	if !kinds.HealthChecked(&s.Spec) || len(loadbalancer.HeldPorts(s)) == 0 {
		return
	}
	var unlisted string
	for node := range v.nodesOfReadyEndpoints(s) {
		isListed := slices.ContainsFunc(s.Status.LoadBalancer.Ingress, func(in corev1.LoadBalancerIngress) bool {
			return slices.ContainsFunc(node.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Address == in.IP })
		})
		willBeListed := loadbalancer.Usable(node) && len(nodenet.PublishedAddrs(node)) > 0
		if isListed || willBeListed {
			return
		}
		unlisted = node.Name
	}
	if unlisted != "" {
		v.addFinding(holtapi.Finding{
			Severity: holtapi.SeverityError, Problem: problem.NoPublishedBackend,
			Cause: fmt.Sprintf("does not answer at its addresses, because its externalTrafficPolicy is Local, and it has pods only on nodes "+
				"such as %s, which are behind NAT or excluded from load balancers", unlisted),
			Next:    "let other nodes forward to its pods, or run a pod on a node with a published address",
			Command: v.kubectl("patch") + ` --patch '{"spec":{"externalTrafficPolicy":"Cluster"}}'`,
		})
	}
}

// unannouncedAddresses warns of a load balancer's address that lies in no node's network, so that nobody hears its announcements.
func (v visit) unannouncedAddresses(s *corev1.Service) {
	announced := loadbalancer.Announced(s)
	if len(announced) == 0 || !v.may("nodes", "", "") {
		return
	}
	hasNodes := false
	for o := range v.View.List("nodes", "") {
		hasNodes = true
		node := o.Value.(*corev1.Node)
		announced = slices.DeleteFunc(announced, func(a netip.Addr) bool { return nodenet.MayAnnounce(node, a) })
		if len(announced) == 0 {
			return
		}
	}
	if hasNodes {
		v.warn(fmt.Sprintf("its address %s is in no node's network, so clients reach it only if a router sends it to a node", announced[0]),
			"use a range in the nodes' network, or serve it on the nodes' own addresses",
			holtapi.InNamespace(fmt.Sprintf("kubectl annotate service/%s --overwrite %s=%s", s.Name, loadbalancer.RangeAnnotation, loadbalancer.NodesRange), s.Namespace))
	}
}
