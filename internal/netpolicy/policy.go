package netpolicy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
)

// sitesLabel, in the namespaceSelector of an ingress rule, stands for the agents that serve Ingresses and Gateways.
const sitesLabel = "holt.dev/sites"

// Direction is the direction of traffic as a pod sees it.
type Direction int

// The directions. Directions is their number, for arrays and loops.
const (
	Ingress Direction = iota
	Egress
	Directions
)

func (d Direction) String() string { return [...]string{"ingress", "egress"}[d] }

// Policy is a compiled NetworkPolicy. It never changes.
type Policy struct {
	// ID is the PolicyID of the NetworkPolicy.
	ID    string
	Rules [Directions][]*Rule
	// Terms and Ranges are the policy's size, as the limits of a namespace count it.
	Terms, Ranges int64

	subjects selector
	isolates [Directions]bool
}

// Rule is a compiled ingress or egress rule.
type Rule struct {
	PeersID string // equal for rules with equal peers
	AnyPeer bool
	Blocks  AddrRanges
	Ports   *PortSet // nil means all traffic

	sites     bool
	selectors []selector
}

// selector selects pods of one namespace, or of the namespaces that match.
type selector struct {
	namespace        string
	namespaces, pods labels.Selector
}

// PolicyID returns an identifier that differs if the namespace, the name or the spec differs.
func PolicyID(np *networkingv1.NetworkPolicy) string {
	return fmt.Sprintf("%s/%.100s/%s", np.Namespace, np.Name, Digest(np.Name, &np.Spec))
}

// Compile prepares a NetworkPolicy for matching.
func Compile(np *networkingv1.NetworkPolicy) *Policy {
	p := &Policy{
		ID:       PolicyID(np),
		Terms:    limits.PolicyTerms.Count(np),
		Ranges:   limits.PolicyRanges.Count(np),
		subjects: selector{namespace: np.Namespace, pods: compileSelector(&np.Spec.PodSelector)},
	}
	p.isolates[Ingress] = slices.Contains(np.Spec.PolicyTypes, networkingv1.PolicyTypeIngress)
	p.isolates[Egress] = slices.Contains(np.Spec.PolicyTypes, networkingv1.PolicyTypeEgress)
	for _, r := range np.Spec.Ingress {
		p.Rules[Ingress] = append(p.Rules[Ingress], compileRule(np.Namespace, Ingress, r.From, r.Ports))
	}
	for _, r := range np.Spec.Egress {
		p.Rules[Egress] = append(p.Rules[Egress], compileRule(np.Namespace, Egress, r.To, r.Ports))
	}
	return p
}

func compileRule(namespace string, d Direction, peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) *Rule {
	r := &Rule{AnyPeer: len(peers) == 0, Ports: compilePorts(ports)}
	scope := "" // rules of different namespaces share their sets unless a peer depends on the namespace
	for _, peer := range peers {
		switch {
		case peer.IPBlock != nil:
			r.Blocks = append(r.Blocks, rangesOf(peer.IPBlock)...)
		case peer.NamespaceSelector != nil:
			r.selectors = append(r.selectors, selector{namespaces: compileSelector(peer.NamespaceSelector), pods: compileSelector(peer.PodSelector)})
			if d == Ingress && peer.PodSelector == nil && peer.NamespaceSelector.MatchLabels[sitesLabel] == "true" {
				r.sites = true
			}
		case peer.PodSelector != nil:
			r.selectors = append(r.selectors, selector{namespace: namespace, pods: compileSelector(peer.PodSelector)})
			scope = namespace
		}
	}
	r.Blocks = merge(r.Blocks)
	r.PeersID = Digest(scope, r.sites, peers)
	return r
}

func compileSelector(s *metav1.LabelSelector) labels.Selector {
	if s == nil {
		return labels.Everything()
	}
	compiled, err := metav1.LabelSelectorAsSelector(s)
	if err != nil { // the API rejects such a selector
		return labels.Nothing()
	}
	return compiled
}

// Digest returns a hash of its arguments, for use in names. It is long enough that no tenant can produce a collision with
// another tenant's name.
func Digest(parts ...any) string {
	data, _ := json.Marshal(parts) // strings and API types always encode
	return fmt.Sprintf("%.12x", sha256.Sum256(data))
}

func (s selector) matches(e *Endpoint) bool {
	if e == nil || e.namespace == nil {
		return false
	}
	inScope := e.Pod.Namespace == s.namespace ||
		(s.namespaces != nil && e.namespace.known && s.namespaces.Matches(e.namespace.labels))
	return inScope && s.pods.Matches(labels.Set(e.Pod.Labels))
}

// Selects reports whether the endpoint is a pod that the policy applies to.
func (p *Policy) Selects(e *Endpoint) bool { return p.subjects.matches(e) }

// Selects reports whether the rule matches the endpoint by anything other than its address. A block that contains a node's
// address also covers the node's address on the overlay. site says that the node connects for an Ingress or Gateway.
func (r *Rule) Selects(e *Endpoint, site bool) bool {
	if e != nil && e.Node.IsValid() {
		return (site && r.sites) || r.Blocks.Contains(e.Node)
	}
	return slices.ContainsFunc(r.selectors, func(s selector) bool { return s.matches(e) })
}

// MatchesPeer reports whether the rule admits a peer. e is nil for an address outside the cluster.
func (r *Rule) MatchesPeer(addr netip.Addr, e *Endpoint, site bool) bool {
	return r.AnyPeer || r.Blocks.Contains(addr) || r.Selects(e, site)
}
