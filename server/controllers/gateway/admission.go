package gateway

import (
	"context"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/admission"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// Admission returns the admission step that rejects an update if it would take a host on the nodes' addresses away from
// another namespace. The older object wins a conflict, so without this check an old object could take any host by adding
// it.
func Admission(c Config) admission.Step {
	return func(_ context.Context, a *admission.Attributes) error {
		group := a.Kind.GVK.Group
		isGatewaySpec := group == v1.GroupName && a.Subresource == ""
		mayChangeHosts := group == networkingv1.GroupName || isGatewaySpec
		if a.Operation != admission.Update || !mayChangeHosts {
			return nil
		}
		if _, anyIsHolts := c.Reader.gatewaysOnly(a.View); !anyIsHolts {
			return nil
		}
		look := newLookup(a.View)
		placer := newPlacer(c, look)
		before := gateway.Input{Objects: c.Reader.objects(a.View), Lookup: look,
			Place: func(g *v1.Gateway) gateway.Placement { return gateway.Placement{Shared: placer.shares(g)} }}
		// An object that cannot be decoded claims no new hosts, so this step lets its update through.
		after, changed := updated(before, a)
		if !changed {
			return nil
		}
		before.Ingresses = sitefeed.Ingresses(a.View)
		if err := ingress.CheckTakeover(a.Namespace, requestedHosts(before), requestedHosts(after)); err != nil {
			return apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, err)
		}
		return nil
	}
}

func requestedHosts(in gateway.Input) []ingress.Claim {
	return append(ingress.RequestedClaims(in.Ingresses), gateway.Translate(in).Claims...)
}

// updated returns the input as it would be after the write, including the Ingresses. It returns false if the write cannot
// change which hosts are claimed.
func updated(in gateway.Input, a *admission.Attributes) (gateway.Input, bool) {
	if next, ok := a.Object.(*networkingv1.Ingress); ok {
		classes := sitefeed.IngressClasses(a.View)
		old := a.Old.(*networkingv1.Ingress)
		if !classes.Serves(next) {
			return in, false
		}
		if classes.Serves(old) && slices.Equal(ingress.Hosts(old), ingress.Hosts(next)) {
			return in, false
		}
		in.Ingresses = replaced(sitefeed.Ingresses(a.View), next)
		return in, true
	}
	o := &fsm.Object{Value: a.Object}
	switch a.Kind.StoredAs() {
	case gateway.Gateways:
		in.Gateways = replaced(in.Gateways, decode[v1.Gateway](o))
	case gateway.HTTPRoutes:
		in.HTTPRoutes = replaced(in.HTTPRoutes, decode[v1.HTTPRoute](o))
	case gateway.GRPCRoutes:
		in.GRPCRoutes = replaced(in.GRPCRoutes, decode[v1.GRPCRoute](o))
	case gateway.TLSRoutes:
		in.TLSRoutes = replaced(in.TLSRoutes, decode[v1.TLSRoute](o))
	default:
		return in, false
	}
	in.Ingresses = sitefeed.Ingresses(a.View)
	return in, a.Object.GetGeneration() != a.Old.GetGeneration()
}

// replaced returns a copy of the list with a new version of one object, unless that is nil.
func replaced[T any, P interface {
	*T
	fsm.Value
}](all []P, next P) []P {
	if next == nil {
		return all
	}
	return append(slices.DeleteFunc(slices.Clone(all), func(o P) bool { return nameOf(o) == nameOf(next) }), next)
}
