//go:build linux

package networkpolicy

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/netpolicy"
)

// LocalPod is a pod that has a link on this node.
type LocalPod struct {
	Addrs []netip.Addr
	// Pod is nil if the object is gone.
	Pod *corev1.Pod
}

// enqueue leaves a change for updateModel, which calls it with mu and modelMu held.
func (e *Enforcer) enqueue(change func()) {
	e.queueMu.Lock()
	e.queue = append(e.queue, change)
	e.queueMu.Unlock()
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// SetPolicy queues a change as client.Cache reports it: old is nil for a new object, and now is nil for a deleted one.
// SetNamespace, SetPeer and SetNode work the same way.
func (e *Enforcer) SetPolicy(old, now *networkingv1.NetworkPolicy) {
	var p *netpolicy.Policy
	if now != nil {
		p = netpolicy.Compile(now)
	}
	np := cmp.Or(now, old)
	e.enqueue(func() { e.model.SetPolicy(np.Namespace, np.Name, p) })
}

// SetNamespace records a namespace's labels and limits.
func (e *Enforcer) SetNamespace(old, now *corev1.Namespace) {
	ns := cmp.Or(now, old)
	e.enqueue(func() { e.model.SetNamespace(ns.Name, now != nil, ns.Labels, ns.Annotations) })
}

// SetPeer records a pod of any node.
func (e *Enforcer) SetPeer(old, now *podpeer.Peer) {
	p := cmp.Or(now, old)
	e.enqueue(func() { e.model.SetPeer(p.Namespace, p.Name, now) })
}

// SetNode records the addresses from which a node reaches pods.
func (e *Enforcer) SetNode(old, now *corev1.Node) {
	for _, like := range e.cfg.NodeIPs {
		addrs := sourcesOf(now, like)
		if slices.Equal(addrs, sourcesOf(old, like)) {
			continue
		}
		name := fmt.Sprint(cmp.Or(now, old).Name, "/", familyOf(like).suffix)
		e.enqueue(func() { e.model.SetNode(name, addrs) })
	}
}

// sourcesOf returns a node's address of one family and its address on the overlay, or nil.
func sourcesOf(n *corev1.Node, like netip.Addr) []netip.Addr {
	if n == nil {
		return nil
	}
	addr := dualstack.NodeAddrs(n).For(like)
	subnet := dualstack.PodSubnets(n).For(like)
	if !addr.IsValid() || !subnet.IsValid() {
		return nil
	}
	return []netip.Addr{addr, subnet.Addr()}
}

// SetDestination records the backends of an address that the proxy intercepts. An empty list removes the destination.
func (e *Enforcer) SetDestination(protocol uint8, addr netip.AddrPort, backends []netip.AddrPort) {
	d := destination{protocol, addr}
	backends = slices.Clone(backends)
	e.enqueue(func() {
		e.destinations[d] = backends
		if len(backends) == 0 {
			delete(e.destinations, d)
		}
		if e.ruleset != nil {
			e.ruleset.gate.setDestination(d, backends)
		}
	})
}

// PodsChanged tells the enforcer that the result of Config.LocalPods has changed.
func (e *Enforcer) PodsChanged() { e.enqueue(func() { e.podsCurrent = false }) }

// PoliciesListed says that all policies, nodes and local pods are known.
func (e *Enforcer) PoliciesListed() { e.enqueue(func() { e.policiesListed = true }) }

// PeersListed says that Config.WatchPeers has given all namespaces and pods.
func (e *Enforcer) PeersListed() { e.enqueue(func() { e.peersListed = true }) }

// setLocalPods updates the model to the given pods, by link. The caller holds mu.
func (e *Enforcer) setLocalPods(pods map[string]LocalPod) {
	e.modelMu.Lock()
	defer e.modelMu.Unlock()
	for link := range e.localPods {
		if _, ok := pods[link]; !ok {
			e.model.RemoveLocalPod(link)
		}
	}
	for link, local := range pods {
		e.model.SetLocalPod(link, local.Addrs, local.Pod)
	}
	e.localPods = pods
}
