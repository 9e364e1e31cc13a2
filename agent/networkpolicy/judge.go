package networkpolicy

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/podpeer"
	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/dualstack"
)

// Judge answers the questions of holt why with the model that an Enforcer uses. One goroutine uses it.
type Judge struct {
	model *model
	names map[*policy]string
}

// NewJudge compiles the policies.
func NewJudge(policies []*networkingv1.NetworkPolicy) *Judge {
	j := &Judge{newModel(nil), map[*policy]string{}}
	for _, np := range policies {
		p := compile(np)
		j.names[p] = np.Name
		j.model.setPolicy(np.Namespace, np.Name, p)
	}
	return j
}

// subject makes the pod the model's only pod.
func (j *Judge) subject(pod *corev1.Pod) *endpoint {
	peer := podpeer.Of(pod)
	e := &endpoint{addrs: peer.Addrs, pod: peer}
	j.model.setEndpoint(key{source: fromPeer}, e)
	return e
}

// Isolating returns the sorted names of the policies that isolate the pod. No policy isolates a pod without an address of its own.
func (j *Judge) Isolating(pod *corev1.Pod, t networkingv1.PolicyType) (names []string) {
	d := ingress
	if t == networkingv1.PolicyTypeEgress {
		d = egress
	}
	if e := j.subject(pod); len(e.addrs) > 0 {
		for _, p := range e.policies[d] {
			names = append(names, j.names[p])
		}
	}
	slices.Sort(names)
	return names
}

// AdmitsSome reports whether any ingress rule of an isolated pod covers the port.
func (j *Judge) AdmitsSome(pod *corev1.Pod, protocol corev1.Protocol, port uint16) bool {
	e := j.subject(pod)
	return slices.ContainsFunc(e.policies[ingress], func(p *policy) bool {
		return slices.ContainsFunc(p.rules[ingress], func(r *rule) bool { return r.ports.matches(protocolNumber(protocol), port, e) })
	})
}

// AdmitsSites is PermitsSite of the node's Enforcer, for one of the pod's addresses.
func (j *Judge) AdmitsSites(pod *corev1.Pod, port uint16, node *corev1.Node) bool {
	return slices.ContainsFunc(j.subject(pod).addrs, func(addr netip.Addr) bool {
		from := dualstack.NodeAddrs(node).For(addr)
		j.model.setEndpoint(key{source: fromNode}, &endpoint{addrs: []netip.Addr{from}, node: from})
		return j.model.permits(from, protocolTCP, netip.AddrPortFrom(addr, port), true)
	})
}

// AllowsDNS reports whether the pod may ask cluster DNS. system has the labels of the namespace kube-system.
func (j *Judge) AllowsDNS(pod *corev1.Pod, dns netip.Addr, system map[string]string) bool {
	j.model.setNamespace(metav1.NamespaceSystem, true, system, nil)
	j.model.setEndpoint(key{source: fromDNS}, dnsEndpoint(dns))
	return slices.ContainsFunc(j.subject(pod).addrs, func(addr netip.Addr) bool {
		return j.model.permits(addr, protocolUDP, netip.AddrPortFrom(dns, ports.DNS), false)
	})
}
