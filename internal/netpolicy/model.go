package netpolicy

import (
	"iter"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/network/podpeer"
	"github.com/holt-project/holt/internal/dualstack"
)

// Endpoint is a pod, cluster DNS, or a node's addresses of one family.
type Endpoint struct {
	Addrs dualstack.Addrs
	Pod   *podpeer.Peer // nil for a node, and for a link whose pod is unknown
	Link  string        // set for a pod of this node
	Node  netip.Addr    // set for a node: its InternalIP
	// Policies are the policies that isolate the pod.
	Policies [Directions][]*Policy

	namespace *namespace // the pod's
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
	policies  map[string]*Policy
	endpoints map[key]*Endpoint

	maxTerms, maxRanges int64 // the limits of its policies
}

// Model holds policies and endpoints, and decides about connections.
type Model struct {
	subnets    []netip.Prefix // of this node's pods
	namespaces map[string]*namespace
	endpoints  map[key]*Endpoint
	claims     map[netip.Addr][]*Endpoint // the first one owns the address
	policies   int

	// touched has the addresses whose endpoint, labels or policies have changed.
	touched map[netip.Addr]bool
}

// NewModel returns an empty model for the node that has these pod subnets.
func NewModel(subnets []netip.Prefix) *Model {
	return &Model{
		subnets:    subnets,
		namespaces: map[string]*namespace{},
		endpoints:  map[key]*Endpoint{},
		claims:     map[netip.Addr][]*Endpoint{},
		touched:    map[netip.Addr]bool{},
	}
}

// change calls f with a namespace, which it creates if necessary. Afterward it deletes the namespace if nothing refers to
// it.
func (m *Model) change(name string, f func(*namespace)) {
	ns := m.namespaces[name]
	if ns == nil {
		ns = &namespace{policies: map[string]*Policy{}, endpoints: map[key]*Endpoint{},
			maxTerms: limits.PolicyTerms.Default, maxRanges: limits.PolicyRanges.Default}
		m.namespaces[name] = ns
	}
	f(ns)
	if !ns.known && len(ns.policies)+len(ns.endpoints) == 0 {
		delete(m.namespaces, name)
	}
}

func (m *Model) policiesOf(namespace string) map[string]*Policy {
	if ns := m.namespaces[namespace]; ns != nil {
		return ns.policies
	}
	return nil
}

// HasPolicies reports whether any namespace has a policy.
func (m *Model) HasPolicies() bool { return m.policies > 0 }

// HasExactly reports whether a namespace has these policies and no others. ids maps each name to its PolicyID.
func (m *Model) HasExactly(namespace string, ids map[string]string) bool {
	return maps.EqualFunc(m.policiesOf(namespace), ids, func(p *Policy, id string) bool { return p.ID == id })
}

// Selects reports whether any policy applies to the pod, which need not be in the model.
func (m *Model) Selects(pod *corev1.Pod) bool {
	for _, p := range m.policiesOf(pod.Namespace) {
		if p.subjects.pods.Matches(labels.Set(pod.Labels)) {
			return true
		}
	}
	return false
}

// Limits returns how many terms and ranges the policies of a namespace may have. The namespace must have a pod in the model.
func (m *Model) Limits(namespace string) (terms, ranges int64) {
	ns := m.namespaces[namespace]
	return ns.maxTerms, ns.maxRanges
}

// Touched returns the addresses whose endpoint, labels or policies have changed since ClearTouched. The caller must not
// modify the map.
func (m *Model) Touched() map[netip.Addr]bool { return m.touched }

// ClearTouched records that the caller has handled all changes so far.
func (m *Model) ClearTouched() { m.touched = map[netip.Addr]bool{} }

// Touch marks the endpoint's addresses as changed.
func (m *Model) Touch(e *Endpoint) {
	for _, addr := range e.Addrs {
		m.touched[addr] = true
	}
}

// SetNamespace sets the labels of a namespace, and the limits in its annotations. known is false for a deleted namespace.
func (m *Model) SetNamespace(name string, known bool, set labels.Set, annotations map[string]string) {
	terms := limits.PolicyTerms.In(annotations)
	ranges := limits.PolicyRanges.In(annotations)
	m.change(name, func(ns *namespace) {
		if ns.known != known || !maps.Equal(ns.labels, set) || ns.maxTerms != terms || ns.maxRanges != ranges {
			ns.known = known
			ns.labels = set
			ns.maxTerms = terms
			ns.maxRanges = ranges
			for _, e := range ns.endpoints {
				m.Touch(e)
			}
		}
	})
}

// SetPolicy adds or replaces a policy, or removes it if p is nil.
func (m *Model) SetPolicy(namespaceName, name string, p *Policy) {
	m.change(namespaceName, func(ns *namespace) {
		old := ns.policies[name]
		if old != nil && p != nil && old.ID == p.ID {
			return
		}
		m.policies -= len(ns.policies)
		ns.policies[name] = p
		if p == nil {
			delete(ns.policies, name)
		}
		m.policies += len(ns.policies)
		for k, e := range ns.endpoints {
			for d := Ingress; old != nil && d < Directions; d++ {
				if i := slices.Index(e.Policies[d], old); i >= 0 {
					e.Policies[d] = slices.Delete(e.Policies[d], i, i+1)
					m.Touch(e)
				}
			}
			m.apply(p, k, e)
		}
	})
}

// apply adds the policy to the endpoint if it selects the endpoint. No policy isolates cluster DNS.
func (m *Model) apply(p *Policy, k key, e *Endpoint) {
	if p == nil || k.source == fromDNS || !p.subjects.matches(e) {
		return
	}
	m.Touch(e)
	for d := range Directions {
		if p.isolates[d] {
			e.Policies[d] = append(e.Policies[d], p)
		}
	}
}

func (m *Model) removeEndpoint(k key) {
	e := m.endpoints[k]
	if e == nil {
		return
	}
	delete(m.endpoints, k)
	m.Touch(e)
	for _, addr := range e.Addrs {
		m.claims[addr] = slices.DeleteFunc(m.claims[addr], func(c *Endpoint) bool { return c == e })
		if len(m.claims[addr]) == 0 {
			delete(m.claims, addr)
		}
	}
	if e.Pod != nil {
		m.change(e.Pod.Namespace, func(ns *namespace) { delete(ns.endpoints, k) })
	}
}

func (m *Model) setEndpoint(k key, e *Endpoint) {
	m.removeEndpoint(k)
	if k.source == fromPeer && slices.ContainsFunc(e.Addrs, m.IsLocal) { // the node's leases are ahead of the API
		return
	}
	m.endpoints[k] = e
	m.Touch(e)
	for _, addr := range e.Addrs {
		m.claims[addr] = append(m.claims[addr], e)
		slices.SortFunc(m.claims[addr], compareClaims)
	}
	if e.Pod != nil {
		m.change(e.Pod.Namespace, func(ns *namespace) {
			ns.endpoints[k] = e
			e.namespace = ns
			for _, p := range ns.policies {
				m.apply(p, k, e)
			}
		})
	}
}

// compareClaims orders the endpoints that claim one address: a local pod first, then other pods from newest to oldest,
// then nodes. Several claims can exist because the API may still show a pod with an address that it has given up.
func compareClaims(a, b *Endpoint) int {
	switch {
	case a.Link != "", b.Link == "" && b.Pod == nil:
		return -1
	case b.Link != "" || a.Pod == nil:
		return 1
	}
	return b.Pod.CreationTimestamp.Compare(a.Pod.CreationTimestamp.Time)
}

// ForgetPeers drops what SetPeer and SetNamespace have added. A node watches those only while a policy exists.
func (m *Model) ForgetPeers() {
	for k := range m.endpoints {
		if k.source == fromPeer {
			m.removeEndpoint(k)
		}
	}
	for name := range m.namespaces {
		m.SetNamespace(name, false, nil, nil)
	}
}

// IsLocal reports whether addr is in one of this node's pod subnets.
func (m *Model) IsLocal(addr netip.Addr) bool {
	return slices.ContainsFunc(m.subnets, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// Addrs returns the addresses of all endpoints, in no particular order.
func (m *Model) Addrs() iter.Seq[netip.Addr] { return maps.Keys(m.claims) }

// At returns the endpoint that has the address, or nil.
func (m *Model) At(addr netip.Addr) *Endpoint {
	if claims := m.claims[addr]; len(claims) > 0 {
		return claims[0]
	}
	return nil
}

// Isolated reports whether policies restrict the endpoint, which may be nil. It is also true for a link whose pod is
// unknown, as after a forced deletion while the agent was down.
func (e *Endpoint) Isolated(d Direction) bool {
	if e == nil {
		return false
	}
	podIsUnknown := e.Link != "" && e.Pod == nil
	return len(e.Policies[d]) > 0 || podIsUnknown
}

// Terms estimates the work of a decision about the endpoint's traffic.
func (e *Endpoint) Terms(d Direction) (n int64) {
	if e != nil {
		for _, p := range e.Policies[d] {
			n += p.Terms
		}
	}
	return n
}

// Permits reports whether both the client's egress and the server's ingress allow a connection. site says that
// the client is a node that connects for an Ingress or Gateway.
func (m *Model) Permits(from netip.Addr, protocol uint8, to netip.AddrPort, site bool) bool {
	client := m.At(from)
	server := m.At(to.Addr())
	unknownLocalClient := client == nil && m.IsLocal(from)
	unknownLocalServer := server == nil && m.IsLocal(to.Addr())
	if unknownLocalClient || unknownLocalServer { // a pod that has no rules yet
		return false
	}
	if from == to.Addr() {
		return true
	}
	c := connection{from, to, protocol, client, server, site}
	return c.isAllowed(Egress) && c.isAllowed(Ingress)
}

// Denies reports whether the policies of one direction forbid a connection: the client's for Egress, and the server's for Ingress.
func (m *Model) Denies(d Direction, from netip.Addr, protocol uint8, to netip.AddrPort) bool {
	c := connection{from, to, protocol, m.At(from), m.At(to.Addr()), false}
	return from != to.Addr() && !c.isAllowed(d)
}

// connection is what policies decide about. client and server are nil outside the cluster.
type connection struct {
	from           netip.Addr
	to             netip.AddrPort
	protocol       uint8
	client, server *Endpoint
	site           bool
}

func (c *connection) isAllowed(d Direction) bool {
	subject := c.client
	peer := c.server
	peerAddr := c.to.Addr()
	if d == Ingress {
		subject, peer = peer, subject
		peerAddr = c.from
	}
	return !subject.Isolated(d) || slices.ContainsFunc(subject.Policies[d], func(p *Policy) bool {
		return slices.ContainsFunc(p.Rules[d], func(r *Rule) bool {
			return r.Ports.matches(c.protocol, c.to.Port(), c.server) && r.MatchesPeer(peerAddr, peer, c.site)
		})
	})
}

// OutsideClients returns the ingress rules whose ipBlocks admit clients to at least one of the backends. If a backend
// admits every client, it returns open instead.
func (m *Model) OutsideClients(protocol uint8, backends []netip.AddrPort) (rules map[string]*Rule, open bool) {
	rules = map[string]*Rule{}
	for _, backend := range backends {
		server := m.At(backend.Addr())
		if server == nil && m.IsLocal(backend.Addr()) {
			continue
		}
		if !server.Isolated(Ingress) {
			return nil, true
		}
		for _, p := range server.Policies[Ingress] {
			for _, r := range p.Rules[Ingress] {
				if !r.Ports.matches(protocol, backend.Port(), server) {
					continue
				}
				if r.AnyPeer {
					return nil, true
				}
				if len(r.Blocks) > 0 {
					rules[r.PeersID] = r
				}
			}
		}
	}
	return rules, false
}
