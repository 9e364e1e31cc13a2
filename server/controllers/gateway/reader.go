package gateway

import (
	"encoding/json"
	"slices"
	"sync"

	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/gateway"
	"github.com/holt-project/holt/server/kinds"
)

// resources returns the resources of the Gateway API, followed by any given ones.
func resources(more ...string) []string {
	return append([]string{gateway.Classes, gateway.Gateways, gateway.HTTPRoutes, gateway.GRPCRoutes, gateway.TLSRoutes,
		gateway.Grants, gateway.Policies}, more...)
}

// Reader decodes each version of an object once. The zero value is ready to use.
type Reader struct {
	classes    decoded[v1.GatewayClass]
	gateways   decoded[v1.Gateway]
	httpRoutes decoded[v1.HTTPRoute]
	grpcRoutes decoded[v1.GRPCRoute]
	tlsRoutes  decoded[v1.TLSRoute]
	grants     decoded[v1.ReferenceGrant]
	policies   decoded[v1.BackendTLSPolicy]
}

// gatewaysOnly returns the classes and the Gateways, and reports whether a Gateway is Holt's.
func (r *Reader) gatewaysOnly(v fsm.View) (gateway.Objects, bool) {
	o := gateway.Objects{Classes: r.classes.list(v, gateway.Classes), Gateways: r.gateways.list(v, gateway.Gateways)}
	return o, slices.ContainsFunc(o.Gateways, func(g *v1.Gateway) bool { return o.ClassOf(g) != nil })
}

func (r *Reader) objects(v fsm.View) gateway.Objects {
	o, _ := r.gatewaysOnly(v)
	o.HTTPRoutes = r.httpRoutes.list(v, gateway.HTTPRoutes)
	o.GRPCRoutes = r.grpcRoutes.list(v, gateway.GRPCRoutes)
	o.TLSRoutes = r.tlsRoutes.list(v, gateway.TLSRoutes)
	o.Grants = r.grants.list(v, gateway.Grants)
	o.Policies = r.policies.list(v, gateway.Policies)
	return o
}

// decoded holds the typed objects of one resource.
type decoded[T any] struct {
	mu      sync.Mutex
	stamp   fsm.Stamp
	objects map[*fsm.Object]*T
	all     []*T
}

// list returns the decoded objects, skipping any that do not match the type. Callers must not modify the list or its
// objects.
func (d *decoded[T]) list(v fsm.View, resource string) []*T {
	d.mu.Lock()
	defer d.mu.Unlock()
	if stamp := v.Stamp(resource); stamp != d.stamp {
		known := d.objects
		d.stamp = stamp
		d.objects = make(map[*fsm.Object]*T, len(known))
		d.all = nil
		for o := range v.List(resource, "") {
			typed, ok := known[o]
			if !ok {
				typed = decode[T](o)
			}
			d.objects[o] = typed
			if typed != nil {
				d.all = append(d.all, typed)
			}
		}
	}
	return d.all
}

// decode converts a custom object to its Go type. It returns nil if the object does not match the type.
func decode[T any](o *fsm.Object) *T {
	lean := *o.Value.(*kinds.CustomObject)
	lean.ManagedFields = nil
	data, err := lean.MarshalJSON()
	if err != nil {
		return nil
	}
	typed := new(T)
	if err := json.Unmarshal(data, typed); err != nil {
		return nil
	}
	return typed
}
