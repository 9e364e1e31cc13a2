package gateway

import (
	"cmp"
	"slices"

	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
)

// maxAddresses is the schema's limit for a status.
const maxAddresses = 16

// gateway is one of Holt's Gateways during a translation.
type gateway struct {
	*v1.Gateway
	placement         Placement
	listeners         []*listener
	clientCertificate string // the key of the Secret with the certificate that is presented to backends
	rejected          *problem
	unresolved        *problem
}

func newGateway(obj *v1.Gateway, class *v1.GatewayClass, placement Placement, refs *references) *gateway {
	g := &gateway{Gateway: obj, placement: placement, rejected: cmp.Or(checkClass(class), checkGateway(obj, placement))}
	if tls := obj.Spec.TLS; tls != nil && tls.Backend != nil && tls.Backend.ClientCertificateRef != nil {
		g.clientCertificate, g.unresolved = refs.certificate(g.referrer(), *tls.Backend.ClientCertificateRef,
			string(v1.GatewayReasonInvalidClientCertificateRef))
	}
	for _, spec := range obj.Spec.Listeners {
		g.listeners = append(g.listeners, newListener(g, spec, refs))
	}
	// If two listeners of the same Gateway conflict, both are rejected.
	for _, a := range g.listeners {
		for _, b := range g.listeners {
			if a != b && a.entry.Protocol != "" && b.entry.Protocol != "" {
				a.conflict = cmp.Or(a.conflict, a.conflictWith(b))
			}
		}
	}
	return g
}

func (g *gateway) referrer() referrer { return referrer{"Gateway", g.Namespace} }

func checkGateway(g *v1.Gateway, placement Placement) *problem {
	if placement.Shared && restrictsClients(g) {
		return problemf(v1.GatewayReasonInvalidParameters, "The annotations under infrastructure restrict the clients, which Holt cannot do on the nodes' "+
			"shared addresses: set the annotation %s to a load balancer range, or remove the restriction.", loadbalancer.RangeAnnotation)
	}
	if i := g.Spec.Infrastructure; i != nil && i.ParametersRef != nil {
		return problemf(v1.GatewayReasonInvalidParameters, "Holt does not support parameters: remove infrastructure.parametersRef.")
	}
	for _, a := range g.Spec.Addresses {
		if kind := ptr.Deref(a.Type, v1.IPAddressType); kind != v1.IPAddressType {
			return problemf(v1.GatewayReasonUnsupportedAddress, "Addresses of type %s are not supported: use IPAddress.", kind)
		}
	}
	return nil
}

// addressProblem explains why the Gateway has no address. It returns nil if it has one.
func (g *gateway) addressProblem() *problem {
	switch {
	case len(g.placement.Addresses) > 0:
		return nil
	case len(StaticAddresses(g.Gateway)) > 0:
		return problemf(v1.GatewayReasonAddressNotUsable, "%s", g.placement.Pending)
	}
	return problemf(v1.GatewayReasonAddressNotAssigned, "%s", g.placement.Pending)
}

func (g *gateway) status() v1.GatewayStatus {
	var s v1.GatewayStatus
	var invalid, insecure *problem
	unresolved := g.unresolved
	for _, l := range g.listeners {
		s.Listeners = append(s.Listeners, l.status())
		if p := l.acceptanceProblem(); p != nil {
			invalid = cmp.Or(invalid, problemf(v1.GatewayReasonListenersNotValid, "Listener %s: %s", l.Name, p.message))
		}
		if p := l.unresolved; p != nil {
			unresolved = cmp.Or(unresolved, problemf(v1.GatewayReasonListenersNotResolved, "Listener %s: %s", l.Name, p.message))
		}
		if auth := l.entry.ClientAuth; auth != nil && auth.Optional {
			insecure = problemf(v1.GatewayReasonConfigurationChanged, "Port %d accepts clients even if they have no valid certificate.", l.Port)
		}
	}
	c := conditions{generation: g.Generation}
	anyAccepted := slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.acceptanceProblem() == nil })
	if g.rejected == nil && invalid != nil && anyAccepted {
		c.addIfProblem(accepted, invalid)
	} else {
		c.addUnless(accepted, cmp.Or(g.rejected, invalid))
	}
	if slices.ContainsFunc(g.listeners, (*listener).served) {
		c.addUnless(programmed, g.addressProblem())
		for _, a := range g.placement.Addresses[:min(len(g.placement.Addresses), maxAddresses)] {
			s.Addresses = append(s.Addresses, v1.GatewayStatusAddress{Type: ptr.To(v1.IPAddressType), Value: a.String()})
		}
	} else {
		c.addUnless(programmed, problemf(v1.GatewayReasonInvalid, "No listener can be served: see the Accepted and ResolvedRefs conditions."))
	}
	c.addUnless(resolvedRefs, unresolved)
	c.addIfProblem(string(v1.GatewayConditionInsecureFrontendValidationMode), insecure)
	if g.placement.Shared {
		c.add(sharedCondition, true, "NodeAddresses", "The Gateway shares the nodes' addresses with Ingresses and other Gateways.")
	} else {
		c.add(sharedCondition, false, "OwnAddress", "The Gateway gets its address from the Service "+ServiceName(g.Gateway).Name+".")
	}
	s.Conditions = c.list
	return s
}
