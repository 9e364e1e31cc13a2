package sites

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// endpoints keeps the addresses of the table's backends current. A change of a Service costs only that Service's work.
type endpoints struct {
	feed    *servicefeed.Feed
	guard   Guard
	set     func(routing.EndpointsKey, []netip.AddrPort)
	resolve func(name string) context.CancelFunc
	used    map[types.NamespacedName]*usedService
}

type usedService struct {
	ports []string
	// These are set for a Service of the type ExternalName.
	external resolution
	cancel   context.CancelFunc
}

func newEndpoints(feed *servicefeed.Feed, guard Guard, set func(routing.EndpointsKey, []netip.AddrPort), resolve func(string) context.CancelFunc) *endpoints {
	return &endpoints{feed, guard, set, resolve, map[types.NamespacedName]*usedService{}}
}

func (e *endpoints) add(keys map[routing.EndpointsKey]bool) {
	for key := range keys {
		name := types.NamespacedName{Namespace: key.Namespace, Name: key.Service}
		if e.used[name] == nil {
			e.used[name] = &usedService{}
		}
		if u := e.used[name]; !slices.Contains(u.ports, key.Port) {
			u.ports = append(u.ports, key.Port)
			e.refresh(name, u, key.Port)
		}
	}
}

func (e *endpoints) keepOnly(keys map[routing.EndpointsKey]bool) {
	for name, u := range e.used {
		u.ports = slices.DeleteFunc(u.ports, func(port string) bool {
			key := keyOf(name, port)
			if !keys[key] {
				e.set(key, nil)
			}
			return !keys[key]
		})
		if len(u.ports) == 0 {
			e.followName(u, "")
			delete(e.used, name)
		}
	}
}

func keyOf(name types.NamespacedName, port string) routing.EndpointsKey {
	return routing.EndpointsKey{Namespace: name.Namespace, Service: name.Name, Port: port}
}

func (e *endpoints) update(changed []servicefeed.Entry) {
	for _, entry := range changed {
		if u := e.used[entry.Name]; u != nil {
			e.refresh(entry.Name, u, u.ports...)
		}
	}
}

func (e *endpoints) setResolved(r resolution) {
	for name, u := range e.used {
		if u.external.name == r.name {
			u.external = r
			e.refresh(name, u, u.ports...)
		}
	}
}

func (e *endpoints) refresh(name types.NamespacedName, u *usedService, ports ...string) {
	entry, external := e.feed.Get(name), ""
	if s := entry.Service; s != nil && s.Spec.Type == corev1.ServiceTypeExternalName {
		external = s.Spec.ExternalName
	}
	e.followName(u, external)
	for _, port := range ports {
		e.set(keyOf(name, port), e.addresses(entry, u.external, port))
	}
}

// followName resolves the name from now on. "" ends that.
func (e *endpoints) followName(u *usedService, name string) {
	if u.external.name == name {
		return
	}
	if u.cancel != nil {
		u.cancel()
	}
	if u.external, u.cancel = (resolution{name: name}), nil; name != "" {
		u.cancel = e.resolve(name)
	}
}

// addresses returns the ready endpoints of a port, or else the terminating endpoints that still serve.
func (e *endpoints) addresses(entry servicefeed.Entry, external resolution, portName string) []netip.AddrPort {
	if entry.Service == nil {
		return nil
	}
	port, ok := ingress.ServicePort(entry.Service, portName)
	if !ok {
		return nil
	}
	var ready, terminating []netip.AddrPort
	if external.name != "" {
		for _, addr := range external.addrs {
			ready = append(ready, netip.AddrPortFrom(addr, uint16(cmp.Or(port.TargetPort.IntVal, port.Port))))
		}
		return ready
	}
	for _, slice := range entry.Slices {
		number := ingress.TargetPort(slice, port)
		for i := range slice.Endpoints {
			addr, allowed := e.guard.endpoint(entry.Name, &slice.Endpoints[i])
			switch c := slice.Endpoints[i].Conditions; {
			case !allowed, number == 0:
			case ptr.Deref(c.Ready, true):
				ready = append(ready, netip.AddrPortFrom(addr, number))
			case ptr.Deref(c.Serving, true) && ptr.Deref(c.Terminating, false):
				terminating = append(terminating, netip.AddrPortFrom(addr, number))
			}
		}
	}
	if len(ready) == 0 {
		ready = terminating
	}
	// A pod of a dual-stack Service is in two slices, and may listen only in the primary family.
	if families := entry.Service.Spec.IPFamilies; len(families) > 1 {
		primary := slices.DeleteFunc(slices.Clone(ready), func(a netip.AddrPort) bool { return dualstack.Family(a.Addr()) != families[0] })
		if len(primary) > 0 {
			ready = primary
		}
	}
	slices.SortFunc(ready, netip.AddrPort.Compare)
	return slices.Compact(ready)
}
