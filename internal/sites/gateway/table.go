package gateway

import (
	"iter"
	"maps"
	"slices"

	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holt-project/holt/internal/sites/routing"
)

// Ports yields the listeners that hold a port, without their hosts. Those of the oldest Gateway come first.
func (r *Result) Ports() iter.Seq2[*v1.Gateway, routing.Listener] {
	return func(yield func(*v1.Gateway, routing.Listener) bool) {
		for _, g := range r.gateways {
			for _, l := range g.listeners {
				if l.holdsPort() && !yield(g.Gateway, l.entry) {
					return
				}
			}
		}
	}
}

// Listeners returns the listeners of the Gateways, merged with those of the Ingresses.
func (r *Result) Listeners(ingresses []routing.Listener) []routing.Listener {
	var all []routing.Listener
	var shared [][]routing.Listener
	for _, g := range r.gateways {
		var own []routing.Listener
		for _, l := range g.listeners {
			if l.served() {
				own = append(own, l.withHosts())
			}
		}
		if g.placement.Shared {
			shared = append(shared, own)
			continue
		}
		for _, address := range g.placement.Addresses {
			for _, l := range own {
				l.Address = address
				all = append(all, l)
			}
		}
	}
	if len(shared) == 0 {
		return append(all, ingresses...)
	}
	return append(all, merge(append(shared, ingresses))...)
}

func (l *listener) withHosts() routing.Listener {
	out := l.entry
	for _, name := range slices.Sorted(maps.Keys(l.hosts)) {
		out.Hosts = append(out.Hosts, routing.Host{Name: name, Rules: slices.SortedStableFunc(slices.Values(l.hosts[name]), byPrecedence)})
	}
	return out
}

type portAndName struct {
	port uint16
	name string
}

// listenerIndex holds the first listener of each port and hostname.
type listenerIndex map[portAndName]*routing.Listener

func (x listenerIndex) add(listeners []routing.Listener) {
	for i, l := range listeners {
		if key := (portAndName{l.Port, l.Hostname}); x[key] == nil {
			x[key] = &listeners[i]
		}
	}
}

// find returns the listener that the proxy selects for a host, or nil.
func (x listenerIndex) find(port uint16, host string) *routing.Listener {
	for _, name := range covering(host) {
		if l := x[portAndName{port, name}]; l != nil {
			return l
		}
	}
	return nil
}

// hostKey names a host among the listeners that the proxy merges.
type hostKey struct {
	listener portAndName
	name     string
}

func countHosts(listeners []routing.Listener) map[hostKey]int {
	counts := map[hostKey]int{}
	for _, l := range listeners {
		for _, h := range l.Hosts {
			counts[hostKey{portAndName{l.Port, l.Hostname}, h.Name}]++
		}
	}
	return counts
}

// merge puts several groups of listeners on one address. The proxy tries only the most specific listener, so a wildcard in
// one group would hide the hosts of another group. To prevent that, each such host gets a listener with its own name.
func merge(groups [][]routing.Listener) []routing.Listener {
	all := listenerIndex{}
	counts := countHosts(slices.Concat(groups...))
	for _, group := range groups {
		all.add(group)
	}
	var added []routing.Listener
	known := 0
	for known < len(all) { // repeat, because an added wildcard can hide more hosts
		known = len(all)
		added = nil
		for _, group := range groups {
			own := listenerIndex{}
			own.add(group)
			for i := range group {
				added = append(added, hiddenHosts(&group[i], own, all, counts)...)
			}
		}
		all.add(added)
	}
	return slices.DeleteFunc(append(slices.Concat(groups...), added...), func(l routing.Listener) bool {
		return !compatible(all[portAndName{l.Port, l.Hostname}], &l)
	})
}

// hiddenHosts returns a listener for each host of l whose requests would go to a listener of another group, or
// whose unmatched paths would go to a wider host of another group.
func hiddenHosts(l *routing.Listener, own, all listenerIndex, counts map[hostKey]int) (out []routing.Listener) {
	hosts := map[string][]routing.Host{}
	for _, h := range l.Hosts {
		hosts[h.Name] = append(hosts[h.Name], h)
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		if own.find(l.Port, name) != l {
			continue
		}
		leaks := name != l.Hostname && !hosts[name][0].Final && slices.ContainsFunc(covering(name)[1:], func(wider string) bool {
			return counts[hostKey{portAndName{l.Port, l.Hostname}, wider}] > len(hosts[wider])
		})
		selected := all.find(l.Port, name)
		if selected.Hostname == l.Hostname && compatible(selected, l) && !leaks {
			continue
		}
		narrow := *l
		narrow.Hostname = name
		narrow.Hosts = nil
		for _, pattern := range covering(name) {
			narrow.Hosts = append(narrow.Hosts, hosts[pattern]...)
		}
		out = append(out, narrow)
	}
	return out
}

// compatible reports whether the hosts of b may be served with the settings of a.
func compatible(a, b *routing.Listener) bool {
	return a.Protocol == b.Protocol && ptr.Equal(a.ClientAuth, b.ClientAuth)
}
