package gateway

import (
	"cmp"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/routing"
)

// policies finds the BackendTLSPolicies of Services. It resolves a policy when a route first uses its Service.
type policies struct {
	refs    *references
	targets map[types.NamespacedName][]target // by Service, the oldest policy first
	used    []*policy
}

// target is a policy's reference to a Service.
type target struct {
	policy *policy
	port   string // the port's name, or "" for all ports
}

type policy struct {
	*v1.BackendTLSPolicy
	tls                  routing.BackendTLS
	rejected, unresolved *problem
	ancestors            map[*gateway]*problem // nil until the policy is resolved
}

func newPolicies(all []*v1.BackendTLSPolicy, refs *references) *policies {
	ps := &policies{refs: refs, targets: map[types.NamespacedName][]target{}}
	for _, obj := range oldestFirst(all) {
		p := &policy{BackendTLSPolicy: obj}
		for _, ref := range obj.Spec.TargetRefs {
			if ref.Group == "" && ref.Kind == "Service" {
				name := types.NamespacedName{Namespace: obj.Namespace, Name: string(ref.Name)}
				ps.targets[name] = append(ps.targets[name], target{p, text(ref.SectionName)})
			}
		}
	}
	return ps
}

// of returns the policy of a port, or nil. A policy that names the port wins over a policy for the whole Service.
func (ps *policies) of(service types.NamespacedName, port string) *policy {
	for _, name := range []string{port, ""} {
		for _, t := range ps.targets[service] {
			if t.port == name {
				return t.policy
			}
		}
	}
	return nil
}

// use makes the Gateway an ancestor of the Service's policies. service is nil if it is missing.
func (ps *policies) use(name types.NamespacedName, service *corev1.Service, g *gateway) {
	for _, t := range ps.targets[name] {
		if t.policy.ancestors == nil {
			t.policy.resolve(ps.refs)
			ps.used = append(ps.used, t.policy)
		}
		var p *problem
		switch winner := ps.of(name, t.port); {
		case service == nil:
			p = problemf(v1.PolicyReasonTargetNotFound, "The Service %s does not exist: create it.", name)
		case t.port != "" && !slices.ContainsFunc(service.Spec.Ports, func(p corev1.ServicePort) bool { return p.Name == t.port }):
			p = problemf(v1.PolicyReasonTargetNotFound, "The Service %s has no port named %s: fix the policy's sectionName.", name, t.port)
		case winner != t.policy:
			p = problemf(v1.PolicyReasonConflicted, "The older policy %s applies to the same Service: delete one of the two policies.", winner.Name)
		}
		t.policy.ancestors[g] = cmp.Or(t.policy.ancestors[g], p)
	}
}

func (p *policy) resolve(refs *references) {
	v := p.Spec.Validation
	p.ancestors = map[*gateway]*problem{}
	p.tls.ServerName = string(v.Hostname)
	var cas []v1.ObjectReference
	for _, ref := range v.CACertificateRefs {
		cas = append(cas, v1.ObjectReference{Group: ref.Group, Kind: ref.Kind, Name: ref.Name})
	}
	p.tls.CAs, p.unresolved = refs.authorities(referrer{"BackendTLSPolicy", p.Namespace}, cas, string(v1.BackendTLSPolicyReasonInvalidKind))
	switch {
	case p.tls.CAs != "":
	case p.unresolved != nil:
		p.rejected = problemf(v1.BackendTLSPolicyReasonNoValidCACertificate, "%s", p.unresolved.message)
	case ptr.Deref(v.WellKnownCACertificates, "") != v1.WellKnownCACertificatesSystem:
		p.rejected = problemf(v1.PolicyReasonInvalid, "Set wellKnownCACertificates to System, or set caCertificateRefs.")
	}
	for _, name := range v.SubjectAltNames {
		if name.Type == v1.URISubjectAltNameType {
			p.tls.URIs = append(p.tls.URIs, string(name.URI))
		} else {
			p.tls.DNSNames = append(p.tls.DNSNames, string(name.Hostname))
		}
	}
}

func (ps *policies) statuses() map[types.NamespacedName][]v1.PolicyAncestorStatus {
	out := map[types.NamespacedName][]v1.PolicyAncestorStatus{}
	for _, p := range ps.used {
		for _, g := range oldestFirst(slices.Collect(maps.Keys(p.ancestors))) {
			c := conditions{generation: p.Generation}
			c.addUnless(accepted, cmp.Or(p.ancestors[g], p.rejected))
			c.addUnless(resolvedRefs, p.unresolved)
			ref := v1.ParentReference{Group: ptr.To[v1.Group](v1.GroupName), Kind: ptr.To[v1.Kind]("Gateway"),
				Namespace: ptr.To(v1.Namespace(g.Namespace)), Name: v1.ObjectName(g.Name)}
			out[nameOf(p)] = append(out[nameOf(p)], v1.PolicyAncestorStatus{AncestorRef: ref, ControllerName: ControllerName, Conditions: c.list})
		}
	}
	return out
}
