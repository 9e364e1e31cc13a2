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

// Admission returns the step that refuses an update that would take a host on the nodes' addresses from another
// namespace. The older object wins a conflict, so an old object could otherwise add any host.
func Admission(c Config) admission.Step {
	return func(_ context.Context, a *admission.Attributes) error {
		group := a.Kind.GVK.Group
		if a.Operation != admission.Update || group != networkingv1.GroupName && (group != v1.GroupName || a.Subresource != "") {
			return nil
		}
		if _, some := c.Reader.gatewaysOnly(a.View); !some {
			return nil
		}
		look := newLookup(a.View)
		placer := newPlacer(c, look)
		before := gateway.Input{Objects: c.Reader.objects(a.View), Lookup: look,
			Place: func(g *v1.Gateway) gateway.Placement { return gateway.Placement{Shared: placer.shares(g)} }}
		after, changed := updated(before, a)
		if !changed {
			return nil
		}
		before.Ingresses = sitefeed.Ingresses(a.View)
		if err := ingress.CheckTakeover(a.Namespace, wishesOf(before), wishesOf(after)); err != nil {
			return apierrors.NewForbidden(a.Kind.GroupResource(), a.Name, err)
		}
		return nil
	}
}

func wishesOf(in gateway.Input) []ingress.Claim {
	return append(ingress.Wishes(in.Ingresses), gateway.Translate(in).Claims...)
}

// updated returns the input after the write, with the Ingresses. It reports false if the write cannot change a claim.
func updated(in gateway.Input, a *admission.Attributes) (gateway.Input, bool) {
	if next, ok := a.Object.(*networkingv1.Ingress); ok {
		classes := sitefeed.IngressClasses(a.View)
		old := a.Old.(*networkingv1.Ingress)
		if !classes.Serves(next) || classes.Serves(old) && slices.Equal(ingress.Hosts(old), ingress.Hosts(next)) {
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
