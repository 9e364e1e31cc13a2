package gateway

import (
	"cmp"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/ingress"
)

// The names under which the store and the agents' feed keep the resources.
const (
	Classes    = "custom:gatewayclasses." + v1.GroupName
	Gateways   = "custom:gateways." + v1.GroupName
	HTTPRoutes = "custom:httproutes." + v1.GroupName
	GRPCRoutes = "custom:grpcroutes." + v1.GroupName
	TLSRoutes  = "custom:tlsroutes." + v1.GroupName
	Grants     = "custom:referencegrants." + v1.GroupName
	Policies   = "custom:backendtlspolicies." + v1.GroupName
)

// Objects are the objects of the Gateway API, in any order. They may belong to other controllers.
type Objects struct {
	Classes    []*v1.GatewayClass
	Gateways   []*v1.Gateway
	HTTPRoutes []*v1.HTTPRoute
	GRPCRoutes []*v1.GRPCRoute
	TLSRoutes  []*v1.TLSRoute
	Grants     []*v1.ReferenceGrant
	Policies   []*v1.BackendTLSPolicy
}

// Lookup finds the objects that others refer to. A missing object is nil.
type Lookup interface {
	Namespace(name string) *corev1.Namespace
	Service(types.NamespacedName) *corev1.Service
	ConfigMap(types.NamespacedName) *corev1.ConfigMap
	// Certificate returns an error if a Secret has no usable certificate. The result affects statuses, but not listeners.
	Certificate(types.NamespacedName) error
}

// Input is everything that a translation depends on.
type Input struct {
	Objects
	Lookup Lookup
	Place  func(*v1.Gateway) Placement
	// Ingresses are Holt's. They compete for the hosts on the nodes' addresses.
	Ingresses []*networkingv1.Ingress
}

// Placement says where a Gateway listens.
type Placement struct {
	Shared    bool             // on the nodes' addresses
	Addresses []netip.Addr     // the Gateway's own, or those of the nodes
	Pending   string           // why there are no addresses
	Refused   map[int32]string // the ports that the Gateway may not use, with the reason
	Closed    map[int32]string // the ports on which no node listens, with the reason
}

// Key identifies a route.
type Key struct{ Resource, Namespace, Name string }

// Result holds Holt's part of the statuses. Its conditions have no transition times.
type Result struct {
	Gateways map[types.NamespacedName]v1.GatewayStatus
	Routes   map[Key][]v1.RouteParentStatus
	Policies map[types.NamespacedName][]v1.PolicyAncestorStatus
	// Claims are the hosts that Gateways want on the nodes' addresses, and OwnClaims those on their own addresses.
	Claims, OwnClaims []ingress.Claim

	gateways []*gateway // the oldest first
}

// Translate computes the listeners and statuses of Holt's Gateways.
func Translate(in Input) *Result {
	res := &Result{Gateways: map[types.NamespacedName]v1.GatewayStatus{}, Routes: map[Key][]v1.RouteParentStatus{}}
	refs := newReferences(in.Lookup, in.Grants)
	byName := map[types.NamespacedName]*gateway{}
	for _, obj := range oldestFirst(in.Gateways) {
		if class := in.ClassOf(obj); class != nil {
			g := newGateway(obj, class, in.Place(obj), refs)
			res.gateways = append(res.gateways, g)
			byName[nameOf(obj)] = g
		}
	}
	policies := newPolicies(in.Policies, refs)
	var parents []*parent
	for _, r := range routesOf(in.Objects) {
		for _, ref := range r.parents {
			if g := byName[gatewayOf(r, ref)]; g != nil {
				parents = append(parents, newParent(r, ref, g, refs, policies))
			}
		}
	}
	sharePorts(res.gateways)
	res.Claims = claimsOf(res.gateways, parents, true)
	res.OwnClaims = claimsOf(res.gateways, parents, false)
	if len(res.Claims) > 0 {
		shareHosts(res.gateways, parents, ingress.ClaimsOf(in.Ingresses, res.Claims...))
	}
	for _, p := range parents {
		p.attach()
		key := Key{p.route.resource, p.route.Namespace, p.route.Name}
		res.Routes[key] = append(res.Routes[key], p.status())
	}
	for name, g := range byName {
		res.Gateways[name] = g.status()
	}
	res.Policies = policies.statuses()
	return res
}

func nameOf(o metav1.Object) types.NamespacedName {
	return types.NamespacedName{Namespace: o.GetNamespace(), Name: o.GetName()}
}

// oldestFirst returns the objects in the order in which the specification settles conflicts.
func oldestFirst[T metav1.Object](objects []T) []T {
	return slices.SortedStableFunc(slices.Values(objects), func(a, b T) int {
		return cmp.Or(a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time),
			cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
}

// text returns an optional string of any type, or "".
func text[T ~string](p *T) string {
	if p == nil {
		return ""
	}
	return string(*p)
}

func texts[T ~string](list []T) (out []string) {
	for _, s := range list {
		out = append(out, string(s))
	}
	return out
}
