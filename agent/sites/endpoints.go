package sites

import (
	"net/netip"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/internal/sites/routing"
)

// endpoints keeps the addresses of the table's backends up to date. When a Service changes, only that Service is
// recomputed.
type endpoints struct {
	feed      *servicefeed.Feed
	externals *externals
	set       func(routing.EndpointsKey, []netip.AddrPort)
	setMark   func(types.NamespacedName, appsleep.Mark)
	used      map[types.NamespacedName][]string // the ports of each Service
	started   bool
}

func newEndpoints(feed *servicefeed.Feed, x *externals, to *process) *endpoints {
	return &endpoints{feed: feed, externals: x, set: to.setEndpoints, setMark: to.setMark, used: map[types.NamespacedName][]string{}}
}

func (e *endpoints) add(keys map[routing.EndpointsKey]bool) {
	for key := range keys {
		name := types.NamespacedName{Namespace: key.Namespace, Name: key.Service}
		if !slices.Contains(e.used[name], key.Port) {
			e.used[name] = append(e.used[name], key.Port)
			e.refresh(name, key.Port)
		}
	}
	if !e.started {
		e.started = true
		e.awaitExternal()
	}
}

// awaitExternal waits briefly for the ExternalNames of the first table to resolve. Otherwise the requests that queued up
// while the agent was starting would get 503.
func (e *endpoints) awaitExternal() {
	timeout := time.After(firstLookupTimeout)
	for !e.updateExternal() {
		select {
		case <-e.externals.changed:
		case <-timeout:
			return
		}
	}
}

func (e *endpoints) keepOnly(keys map[routing.EndpointsKey]bool) {
	for name, ports := range e.used {
		e.used[name] = slices.DeleteFunc(ports, func(port string) bool {
			key := keyOf(name, port)
			if !keys[key] {
				e.externals.forget(key)
				e.set(key, nil)
			}
			return !keys[key]
		})
		if len(e.used[name]) == 0 {
			delete(e.used, name)
			e.setMark(name, "")
		}
	}
}

func keyOf(name types.NamespacedName, port string) routing.EndpointsKey {
	return routing.EndpointsKey{Namespace: name.Namespace, Service: name.Name, Port: port}
}

func (e *endpoints) update(changed []servicefeed.Entry) {
	for _, entry := range changed {
		e.refresh(entry.Name, e.used[entry.Name]...)
	}
}

// updateExternal sets the addresses of ExternalNames that have changed. It reports whether all names are resolved.
func (e *endpoints) updateExternal() (complete bool) {
	changed, complete := e.externals.takeChanged()
	for key, addrs := range changed {
		e.set(key, addrs)
	}
	return complete
}

// refresh passes on the endpoints of some ports of a Service, and its mark. A mark is set before the endpoints, and removed after
// them, so that a request never finds the Service with neither.
func (e *endpoints) refresh(name types.NamespacedName, ports ...string) {
	if len(ports) == 0 {
		return
	}
	entry := e.feed.Get(name)
	mark := appsleep.MarkOf(entry.Slices)
	if mark != "" {
		e.setMark(name, mark)
	} else {
		defer e.setMark(name, mark)
	}
	for _, port := range ports {
		key := keyOf(name, port)
		if target, ok := ingress.ExternalTarget(entry.Service, port); ok {
			e.set(key, e.externals.follow(key, target))
		} else {
			e.externals.forget(key)
			e.set(key, e.addresses(entry, port, mark))
		}
	}
}

// addresses returns the ready endpoints of a port, or else the terminating endpoints that still serve. See appsleep.Mark for
// the exceptions.
func (e *endpoints) addresses(entry servicefeed.Entry, portName string, mark appsleep.Mark) []netip.AddrPort {
	if entry.Service == nil || mark.IsAsleep() {
		return nil
	}
	port, ok := ingress.ServicePort(entry.Service, portName)
	if !ok {
		return nil
	}
	var ready, terminating []netip.AddrPort
	for _, slice := range entry.Slices {
		number := ingress.TargetPort(slice, port)
		for i := range slice.Endpoints {
			addr, allowed := e.externals.cfg.Guard.endpoint(&slice.Endpoints[i])
			addr = entry.Detours.Resolve(&slice.Endpoints[i], addr)
			switch c := slice.Endpoints[i].Conditions; {
			case !allowed, number == 0, mark.SkipsTerminating() && ptr.Deref(c.Terminating, false):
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
