package networkpolicy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/internal/contract/limits"
)

// sitesLabel, in the namespaceSelector of an ingress rule, stands for the agents that serve Ingresses and Gateways.
const sitesLabel = "holt.dev/sites"

type direction int

const (
	ingress direction = iota
	egress
	directions
)

func (d direction) String() string { return [...]string{"ingress", "egress"}[d] }

// policy is a compiled NetworkPolicy. It never changes.
type policy struct {
	id       string // differs if the spec differs
	subjects selector
	isolates [directions]bool
	rules    [directions][]*rule

	terms, ranges int64 // as the limits of a namespace count them
}

type rule struct {
	peersID   string // equal for rules with equal peers
	anyPeer   bool
	sites     bool
	selectors []selector
	blocks    ranges
	ports     *portSet // nil means all traffic
}

// selector selects pods of one namespace, or of the namespaces that match.
type selector struct {
	namespace        string
	namespaces, pods labels.Selector
}

func policyID(np *networkingv1.NetworkPolicy) string {
	return fmt.Sprintf("%s/%.100s/%s", np.Namespace, np.Name, digest(np.Name, &np.Spec))
}

func compile(np *networkingv1.NetworkPolicy) *policy {
	p := &policy{
		id:       policyID(np),
		terms:    limits.PolicyTerms.Count(np),
		ranges:   limits.PolicyRanges.Count(np),
		subjects: selector{namespace: np.Namespace, pods: compileSelector(&np.Spec.PodSelector)},
	}
	p.isolates[ingress] = slices.Contains(np.Spec.PolicyTypes, networkingv1.PolicyTypeIngress)
	p.isolates[egress] = slices.Contains(np.Spec.PolicyTypes, networkingv1.PolicyTypeEgress)
	for _, r := range np.Spec.Ingress {
		p.rules[ingress] = append(p.rules[ingress], compileRule(np.Namespace, ingress, r.From, r.Ports))
	}
	for _, r := range np.Spec.Egress {
		p.rules[egress] = append(p.rules[egress], compileRule(np.Namespace, egress, r.To, r.Ports))
	}
	return p
}

func compileRule(namespace string, d direction, peers []networkingv1.NetworkPolicyPeer, ports []networkingv1.NetworkPolicyPort) *rule {
	r := &rule{anyPeer: len(peers) == 0, ports: compilePorts(ports)}
	scope := "" // rules of different namespaces share their sets unless a peer depends on the namespace
	for _, peer := range peers {
		switch {
		case peer.IPBlock != nil:
			r.blocks = append(r.blocks, rangesOf(peer.IPBlock)...)
		case peer.NamespaceSelector != nil:
			r.selectors = append(r.selectors, selector{namespaces: compileSelector(peer.NamespaceSelector), pods: compileSelector(peer.PodSelector)})
			r.sites = r.sites || d == ingress && peer.PodSelector == nil && peer.NamespaceSelector.MatchLabels[sitesLabel] == "true"
		case peer.PodSelector != nil:
			r.selectors = append(r.selectors, selector{namespace: namespace, pods: compileSelector(peer.PodSelector)})
			scope = namespace
		}
	}
	r.blocks, r.peersID = merge(r.blocks), digest(scope, r.sites, peers)
	return r
}

func compileSelector(s *metav1.LabelSelector) labels.Selector {
	if s == nil {
		return labels.Everything()
	}
	compiled, err := metav1.LabelSelectorAsSelector(s)
	if err != nil { // the API refuses such a selector
		return labels.Nothing()
	}
	return compiled
}

// digest names a content. It is long enough that no tenant can find a content with another tenant's name.
func digest(parts ...any) string {
	data, _ := json.Marshal(parts) // strings and API types always encode
	return fmt.Sprintf("%.12x", sha256.Sum256(data))
}

func (s selector) matches(e *endpoint) bool {
	if e == nil || e.namespace == nil {
		return false
	}
	inScope := e.pod.Namespace == s.namespace || s.namespaces != nil && e.namespace.known && s.namespaces.Matches(e.namespace.labels)
	return inScope && s.pods.Matches(labels.Set(e.pod.Labels))
}

// selects reports whether the rule names the endpoint apart from its address. A block with a node's address also
// stands for the node's address on the overlay.
func (r *rule) selects(e *endpoint, site bool) bool {
	if e != nil && e.node.IsValid() {
		return site && r.sites || r.blocks.contains(e.node)
	}
	return slices.ContainsFunc(r.selectors, func(s selector) bool { return s.matches(e) })
}

// matchesPeer takes a nil endpoint for an address outside the cluster.
func (r *rule) matchesPeer(addr netip.Addr, e *endpoint, site bool) bool {
	return r.anyPeer || r.blocks.contains(addr) || r.selects(e, site)
}

// memberFunc returns the elements that an endpoint's address has in a set.
type memberFunc func(netip.Addr, *endpoint) []string

func (p *policy) ruleName(d direction, i int) string { return fmt.Sprint(d, "/", p.id, "/", i) }
