package networkpolicy

import (
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/internal/contract/limits"
	"github.com/holt-project/holt/internal/contract/podpeer"
	"github.com/holt-project/holt/internal/contract/ports"
	"github.com/holt-project/holt/internal/dualstack"
)

// endpoint is a pod, cluster DNS, or the addresses of one family of a node.
type endpoint struct {
	addrs     dualstack.Addrs
	pod       *podpeer.Peer // nil for a node, and for a link whose pod is unknown
	namespace *namespace    // the pod's
	link      string        // set for a pod of this node
	node      netip.Addr    // set for a node: its InternalIP
	policies  [directions][]*policy
}

// key identifies an endpoint among those of its source.
type key struct {
	source source
	name   string
}

type source int

const (
	fromLease source = iota
	fromPeer
	fromNode
	fromDNS
)

type namespace struct {
	known     bool
	labels    labels.Set
	policies  map[string]*policy
	endpoints map[key]*endpoint

	mostTerms, mostRanges int64 // the limits of its policies
}

// model holds policies and endpoints, and decides about connections.
type model struct {
	subnets    []netip.Prefix // of this node's pods
	namespaces map[string]*namespace
	endpoints  map[key]*endpoint
	claims     map[netip.Addr][]*endpoint // the first one owns the address
	policies   int

	// touched has the addresses whose endpoint, labels or policies have changed.
	touched map[netip.Addr]bool
}

func newModel(subnets []netip.Prefix) *model {
	return &model{subnets: subnets, namespaces: map[string]*namespace{}, endpoints: map[key]*endpoint{},
		claims: map[netip.Addr][]*endpoint{}, touched: map[netip.Addr]bool{}}
}

// change calls f with a namespace, which lives while anything refers to it.
func (m *model) change(name string, f func(*namespace)) {
	ns := m.namespaces[name]
	if ns == nil {
		ns = &namespace{policies: map[string]*policy{}, endpoints: map[key]*endpoint{},
			mostTerms: limits.PolicyTerms.Default, mostRanges: limits.PolicyRanges.Default}
		m.namespaces[name] = ns
	}
	f(ns)
	if !ns.known && len(ns.policies)+len(ns.endpoints) == 0 {
		delete(m.namespaces, name)
	}
}

func (m *model) policiesOf(namespace string) map[string]*policy {
	if ns := m.namespaces[namespace]; ns != nil {
		return ns.policies
	}
	return nil
}

func (m *model) touch(e *endpoint) {
	for _, addr := range e.addrs {
		m.touched[addr] = true
	}
}

func (m *model) setNamespace(name string, known bool, set labels.Set, annotations map[string]string) {
	terms := limits.PolicyTerms.In(annotations)
	ranges := limits.PolicyRanges.In(annotations)
	m.change(name, func(ns *namespace) {
		if ns.known != known || !maps.Equal(ns.labels, set) || ns.mostTerms != terms || ns.mostRanges != ranges {
			ns.known = known
			ns.labels = set
			ns.mostTerms = terms
			ns.mostRanges = ranges
			for _, e := range ns.endpoints {
				m.touch(e)
			}
		}
	})
}

// setPolicy takes nil for a deleted policy.
func (m *model) setPolicy(namespaceName, name string, p *policy) {
	m.change(namespaceName, func(ns *namespace) {
		old := ns.policies[name]
		if old != nil && p != nil && old.id == p.id {
			return
		}
		m.policies -= len(ns.policies)
		ns.policies[name] = p
		if p == nil {
			delete(ns.policies, name)
		}
		m.policies += len(ns.policies)
		for k, e := range ns.endpoints {
			for d := ingress; old != nil && d < directions; d++ {
				if i := slices.Index(e.policies[d], old); i >= 0 {
					e.policies[d] = slices.Delete(e.policies[d], i, i+1)
					m.touch(e)
				}
			}
			m.apply(p, k, e)
		}
	})
}

// apply adds the policy to the endpoint if it selects the endpoint. No policy isolates cluster DNS.
func (m *model) apply(p *policy, k key, e *endpoint) {
	if p == nil || k.source == fromDNS || !p.subjects.matches(e) {
		return
	}
	m.touch(e)
	for d := range directions {
		if p.isolates[d] {
			e.policies[d] = append(e.policies[d], p)
		}
	}
}

func (m *model) removeEndpoint(k key) {
	e := m.endpoints[k]
	if e == nil {
		return
	}
	delete(m.endpoints, k)
	m.touch(e)
	for _, addr := range e.addrs {
		m.claims[addr] = slices.DeleteFunc(m.claims[addr], func(c *endpoint) bool { return c == e })
		if len(m.claims[addr]) == 0 {
			delete(m.claims, addr)
		}
	}
	if e.pod != nil {
		m.change(e.pod.Namespace, func(ns *namespace) { delete(ns.endpoints, k) })
	}
}

func (m *model) setEndpoint(k key, e *endpoint) {
	m.removeEndpoint(k)
	if k.source == fromPeer && slices.ContainsFunc(e.addrs, m.isLocal) { // the node's leases are ahead of the API
		return
	}
	m.endpoints[k] = e
	m.touch(e)
	for _, addr := range e.addrs {
		m.claims[addr] = append(m.claims[addr], e)
		slices.SortFunc(m.claims[addr], compareClaims)
	}
	if e.pod != nil {
		m.change(e.pod.Namespace, func(ns *namespace) {
			ns.endpoints[k], e.namespace = e, ns
			for _, p := range ns.policies {
				m.apply(p, k, e)
			}
		})
	}
}

// compareClaims puts a lease first, then the youngest pod, then nodes. The API may show a pod's former address.
func compareClaims(a, b *endpoint) int {
	switch {
	case a.link != "" || b.link == "" && b.pod == nil:
		return -1
	case b.link != "" || a.pod == nil:
		return 1
	}
	return b.pod.CreationTimestamp.Compare(a.pod.CreationTimestamp.Time)
}

// forgetPeers drops all that is followed only while a policy exists.
func (m *model) forgetPeers() {
	for k := range m.endpoints {
		if k.source == fromPeer {
			m.removeEndpoint(k)
		}
	}
	for name := range m.namespaces {
		m.setNamespace(name, false, nil, nil)
	}
}

func (m *model) isLocal(addr netip.Addr) bool {
	return slices.ContainsFunc(m.subnets, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// at returns the endpoint that has the address, or nil.
func (m *model) at(addr netip.Addr) *endpoint {
	if claims := m.claims[addr]; len(claims) > 0 {
		return claims[0]
	}
	return nil
}

// isolated is also true for a link whose pod is unknown, as after a forced deletion while the agent was down.
func (e *endpoint) isolated(d direction) bool {
	return e != nil && (len(e.policies[d]) > 0 || e.link != "" && e.pod == nil)
}

// terms estimates the work of a decision about the endpoint's traffic.
func (e *endpoint) terms(d direction) (n int64) {
	if e != nil {
		for _, p := range e.policies[d] {
			n += p.terms
		}
	}
	return n
}

// permits reports whether both the client's egress and the server's ingress allow a connection.
func (m *model) permits(from netip.Addr, protocol uint8, to netip.AddrPort, site bool) bool {
	client := m.at(from)
	server := m.at(to.Addr())
	if client == nil && m.isLocal(from) || server == nil && m.isLocal(to.Addr()) { // a pod that has no rules yet
		return false
	}
	allows := func(subject *endpoint, d direction, addr netip.Addr, peer *endpoint) bool {
		return !subject.isolated(d) || slices.ContainsFunc(subject.policies[d], func(p *policy) bool {
			return slices.ContainsFunc(p.rules[d], func(r *rule) bool {
				return r.ports.matches(protocol, to.Port(), server) && r.matchesPeer(addr, peer, site)
			})
		})
	}
	return from == to.Addr() || allows(client, egress, to.Addr(), server) && allows(server, ingress, from, client)
}

// outsideClients returns the rules by whose blocks some backend admits clients. open says that some backend admits every client.
func (m *model) outsideClients(protocol uint8, backends []netip.AddrPort) (rules map[string]*rule, open bool) {
	rules = map[string]*rule{}
	for _, backend := range backends {
		server := m.at(backend.Addr())
		if server == nil && m.isLocal(backend.Addr()) {
			continue
		}
		if !server.isolated(ingress) {
			return nil, true
		}
		for _, p := range server.policies[ingress] {
			for _, r := range p.rules[ingress] {
				if !r.ports.matches(protocol, backend.Port(), server) {
					continue
				}
				if r.anyPeer {
					return nil, true
				}
				if len(r.blocks) > 0 {
					rules[r.peersID] = r
				}
			}
		}
	}
	return rules, false
}

// dnsEndpoint lets cluster DNS look like the pods of CoreDNS, which the usual egress rules select.
func dnsEndpoint(addr netip.Addr) *endpoint {
	return &endpoint{addrs: []netip.Addr{addr}, pod: &podpeer.Peer{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Labels: map[string]string{"k8s-app": "kube-dns"}},
		Ports: []podpeer.Port{
			{Name: "dns", Protocol: corev1.ProtocolUDP, Number: ports.DNS},
			{Name: "dns-tcp", Protocol: corev1.ProtocolTCP, Number: ports.DNS},
		},
	}}
}
