package servicefeed

import (
	"cmp"
	"maps"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/dualstack"
)

// Detours leads to the pods with hostNetwork on nodes whose cluster addresses must not be dialed from here, because NAT may be in
// between. A machine in the local network could have the same address. Such a pod is reached at its node's address in the pod
// network instead. The zero value has no detours.
type Detours struct{ to map[nodeAddr]netip.Addr }

// nodeAddr includes the node's name, because two homes can use the same address.
type nodeAddr struct {
	node string
	addr netip.Addr
}

// Resolve returns the address at which this node reaches an endpoint whose own address is addr.
func (d Detours) Resolve(e *discoveryv1.Endpoint, addr netip.Addr) netip.Addr {
	if detour, ok := d.to[nodeAddr{ptr.Deref(e.NodeName, ""), addr}]; ok {
		return detour
	}
	return addr
}

// SetDetour records a change of a node that is reached only through the pod network. old is nil if it was no such node before, and
// now is nil if it no longer is.
func (f *Feed) SetDetour(old, now *corev1.Node) {
	detours := detoursTo(now)
	if maps.Equal(detoursTo(old), detours) {
		return
	}
	name := cmp.Or(now, old).Name
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(detours) == 0 {
		delete(f.detours, name)
	} else {
		f.detours[name] = detours
	}
	if len(f.followers) == 0 { // the first list of Nodes must not cost a pass over all endpoints for each Node
		return
	}
	for _, e := range f.entries {
		if hasEndpointOn(e, name) {
			f.put(e)
		}
	}
}

// detoursTo maps a node's cluster addresses to its addresses in the pod network.
func detoursTo(n *corev1.Node) map[netip.Addr]netip.Addr {
	if n == nil {
		return nil
	}
	detours := map[netip.Addr]netip.Addr{}
	for _, addr := range dualstack.NodeAddrs(n) {
		if detour := nodenet.TunnelAddrs(n).For(addr); detour.IsValid() {
			detours[addr] = detour
		}
	}
	return detours
}

func hasEndpointOn(e Entry, node string) bool {
	for _, slice := range e.Slices {
		for i := range slice.Endpoints {
			if ptr.Deref(slice.Endpoints[i].NodeName, "") == node {
				return true
			}
		}
	}
	return false
}

// withDetours adds the detours that the entry's endpoints need. The caller holds f.mu.
func (f *Feed) withDetours(e Entry) Entry {
	if len(f.detours) == 0 {
		return e
	}
	for _, slice := range e.Slices {
		for i := range slice.Endpoints {
			endpoint := &slice.Endpoints[i]
			node := ptr.Deref(endpoint.NodeName, "")
			if f.detours[node] == nil || len(endpoint.Addresses) == 0 {
				continue
			}
			addr, _ := netip.ParseAddr(endpoint.Addresses[0]) // a DNS name yields the zero address, which has no detour
			detour, ok := f.detours[node][addr]
			if !ok {
				continue
			}
			if e.Detours.to == nil {
				e.Detours.to = map[nodeAddr]netip.Addr{}
			}
			e.Detours.to[nodeAddr{node, addr}] = detour
		}
	}
	return e
}
