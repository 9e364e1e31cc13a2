package limits

import (
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

type (
	peer = networkingv1.NetworkPolicyPeer
	port = networkingv1.NetworkPolicyPort
)

func overRules(p *networkingv1.NetworkPolicy, count func([]peer, []port) int) int {
	return sum(p.Spec.Ingress, func(r *networkingv1.NetworkPolicyIngressRule) int { return count(r.From, r.Ports) }) +
		sum(p.Spec.Egress, func(r *networkingv1.NetworkPolicyEgressRule) int { return count(r.To, r.Ports) })
}

// policyTerms counts the parts that become a rule or a set in the kernel, or that a node evaluates one by one. A rule's long
// list of numbered ports or of blocks becomes a few sets, so it counts like a short list.
func policyTerms(p *networkingv1.NetworkPolicy) int {
	const shortList = 4
	return selectorTerms(&p.Spec.PodSelector) + overRules(p, func(peers []peer, ports []port) int {
		selectors := sum(peers, func(p *peer) int { return selectorTerms(p.PodSelector) + selectorTerms(p.NamespaceSelector) })
		numberedPorts := min(sum(ports, numbered), shortList)
		ipBlocks := min(sum(peers, blocks), shortList)
		return 1 + selectors + sum(ports, named) + numberedPorts + ipBlocks
	})
}

// policyRanges counts the parts that a node keeps in sorted sets.
func policyRanges(p *networkingv1.NetworkPolicy) int {
	return overRules(p, func(peers []peer, ports []port) int { return sum(ports, numbered) + sum(peers, blocks) })
}

func blocks(p *peer) int {
	if p.IPBlock == nil {
		return 0
	}
	return 1 + len(p.IPBlock.Except)
}

func numbered(p *port) int { return 1 - named(p) }

func named(p *port) int { return oneIf(p.Port != nil && p.Port.Type == intstr.String) }

func selectorTerms(s *metav1.LabelSelector) int {
	if s == nil {
		return 0
	}
	return max(1, len(s.MatchLabels)+sum(s.MatchExpressions, func(e *metav1.LabelSelectorRequirement) int { return max(1, len(e.Values)) }))
}
