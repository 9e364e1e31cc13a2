package netpolicy

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
)

// Judge answers the questions of holt why with the same Model that nodes enforce. It is not safe for concurrent use.
type Judge struct {
	model *Model
	names map[*Policy]string
}

// NewJudge compiles the policies.
func NewJudge(policies []*networkingv1.NetworkPolicy) *Judge {
	j := &Judge{NewModel(nil), map[*Policy]string{}}
	for _, np := range policies {
		p := Compile(np)
		j.names[p] = np.Name
		j.model.SetPolicy(np.Namespace, np.Name, p)
	}
	return j
}

// subject makes the pod the model's only pod.
func (j *Judge) subject(pod *corev1.Pod) *Endpoint {
	peer := podpeer.Of(pod)
	e := &Endpoint{Addrs: peer.Addrs, Pod: peer}
	j.model.setEndpoint(key{source: fromPeer}, e)
	return e
}

// Isolating returns the sorted names of the policies that isolate the pod. No policy isolates a pod without an address of its own.
func (j *Judge) Isolating(pod *corev1.Pod, t networkingv1.PolicyType) (names []string) {
	d := Ingress
	if t == networkingv1.PolicyTypeEgress {
		d = Egress
	}
	if e := j.subject(pod); len(e.Addrs) > 0 {
		for _, p := range e.Policies[d] {
			names = append(names, j.names[p])
		}
	}
	slices.Sort(names)
	return names
}

// AdmitsSome reports whether any ingress rule of an isolated pod covers the port.
func (j *Judge) AdmitsSome(pod *corev1.Pod, protocol corev1.Protocol, port uint16) bool {
	e := j.subject(pod)
	return slices.ContainsFunc(e.Policies[Ingress], func(p *Policy) bool {
		return slices.ContainsFunc(p.Rules[Ingress], func(r *Rule) bool { return r.Ports.matches(protocolNumber(protocol), port, e) })
	})
}

// AdmitsSites reports whether the node may send requests of Ingresses and Gateways to one of the pod's addresses.
func (j *Judge) AdmitsSites(pod *corev1.Pod, port uint16, node *corev1.Node) bool {
	return slices.ContainsFunc(j.subject(pod).Addrs, func(addr netip.Addr) bool {
		from := dualstack.NodeAddrs(node).For(addr)
		j.model.SetNode("", []netip.Addr{from}) // one name for all nodes, so each replaces the previous one
		return j.model.Permits(from, protocolTCP, netip.AddrPortFrom(addr, port), true)
	})
}

// AllowsDNS reports whether the pod may ask cluster DNS. system has the labels of the namespace kube-system.
func (j *Judge) AllowsDNS(pod *corev1.Pod, dns netip.Addr, system map[string]string) bool {
	j.model.SetNamespace(metav1.NamespaceSystem, true, system, nil)
	j.model.SetDNS(dns)
	return slices.ContainsFunc(j.subject(pod).Addrs, func(addr netip.Addr) bool {
		return j.model.Permits(addr, protocolUDP, netip.AddrPortFrom(dns, ports.DNS), false)
	})
}
