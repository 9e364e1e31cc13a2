package netpolicy

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/contract/network/ports"
)

// SetPeer adds or replaces a pod that the API reports, or removes it if peer is nil. It ignores a pod with an address in
// this node's subnets, because only SetLocalPod is up to date for those.
func (m *Model) SetPeer(namespace, name string, peer *podpeer.Peer) {
	k := key{fromPeer, namespace + "/" + name}
	if peer == nil {
		m.removeEndpoint(k)
		return
	}
	m.setEndpoint(k, &Endpoint{Addrs: peer.Addrs, Pod: peer})
}

// SetNode sets the addresses of one family from which a node reaches pods, with its InternalIP first. It removes them if
// addrs is empty. A node with two families needs a name for each.
func (m *Model) SetNode(name string, addrs []netip.Addr) {
	k := key{fromNode, name}
	if len(addrs) == 0 {
		m.removeEndpoint(k)
		return
	}
	m.setEndpoint(k, &Endpoint{Addrs: addrs, Node: addrs[0]})
}

// SetDNS sets the address of cluster DNS, and makes it look like the pods of CoreDNS, which the usual egress rules select.
func (m *Model) SetDNS(addr netip.Addr) {
	coreDNS := &podpeer.Peer{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Labels: map[string]string{"k8s-app": "kube-dns"}},
		Ports: []podpeer.Port{
			{Name: "dns", Protocol: corev1.ProtocolUDP, Number: ports.DNS},
			{Name: "dns-tcp", Protocol: corev1.ProtocolTCP, Number: ports.DNS},
		},
	}
	m.setEndpoint(key{source: fromDNS}, &Endpoint{Addrs: []netip.Addr{addr}, Pod: coreDNS})
}

// SetLocalPod adds or updates the pod behind one of this node's links. pod is nil if the object is gone. In that case the
// endpoint keeps its labels, as long as its addresses stay the same.
func (m *Model) SetLocalPod(link string, addrs []netip.Addr, pod *corev1.Pod) {
	e := &Endpoint{Addrs: addrs, Link: link}
	if pod != nil {
		e.Pod = podpeer.Of(pod)
		e.Pod.Addrs = nil
	}
	if old := m.LocalPod(link); old != nil && slices.Equal(old.Addrs, e.Addrs) {
		podChanged := e.Pod != nil && (old.Pod == nil || !old.Pod.Equal(e.Pod))
		if !podChanged {
			return
		}
	}
	m.setEndpoint(key{fromLease, link}, e)
}

// RemoveLocalPod removes the pod behind a link.
func (m *Model) RemoveLocalPod(link string) { m.removeEndpoint(key{fromLease, link}) }

// LocalPod returns the endpoint behind a link, or nil.
func (m *Model) LocalPod(link string) *Endpoint { return m.endpoints[key{fromLease, link}] }
