package sites

import (
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// withGateways gives the Gateways' claims to the source of Ingresses, and merges the listeners of both.
func withGateways(ingresses source) source {
	return func(in *input, t *routing.Table) {
		o := in.objects
		lookup := feedLookup{in.objects}
		res := gateway.Translate(gateway.Input{
			Objects: gateway.Objects{
				Classes:    feed.List[v1.GatewayClass](o, gateway.Classes),
				Gateways:   feed.List[v1.Gateway](o, gateway.Gateways),
				HTTPRoutes: feed.List[v1.HTTPRoute](o, gateway.HTTPRoutes),
				GRPCRoutes: feed.List[v1.GRPCRoute](o, gateway.GRPCRoutes),
				TLSRoutes:  feed.List[v1.TLSRoute](o, gateway.TLSRoutes),
				Grants:     feed.List[v1.ReferenceGrant](o, gateway.Grants),
				Policies:   feed.List[v1.BackendTLSPolicy](o, gateway.Policies),
			},
			Lookup:    lookup,
			Place:     gateway.Follow(lookup),
			Ingresses: feed.List[networkingv1.Ingress](o, ingress.Resource),
		})
		in.claims = res.Claims
		ingresses(in, t)
		t.Listeners = res.Listeners(t.Listeners)
	}
}

// feedLookup implements gateway.Lookup.
type feedLookup struct{ objects *feed.Objects }

func (l feedLookup) Namespace(name string) *corev1.Namespace {
	return feed.Get[corev1.Namespace](l.objects, "namespaces", "", name)
}

func (l feedLookup) Service(name types.NamespacedName) *corev1.Service {
	return feed.Get[corev1.Service](l.objects, "services", name.Namespace, name.Name)
}

func (l feedLookup) ConfigMap(name types.NamespacedName) *corev1.ConfigMap {
	return feed.Get[corev1.ConfigMap](l.objects, "configmaps", name.Namespace, name.Name)
}

// Certificate checks nothing, because only statuses depend on the answer.
func (feedLookup) Certificate(types.NamespacedName) error { return nil }
