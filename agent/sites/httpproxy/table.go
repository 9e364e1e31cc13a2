package httpproxy

import (
	"crypto/x509"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

// table is a routing.Table with indexes. It is immutable.
type table struct {
	ports     map[netip.AddrPort]*port
	hosts     map[string][]*host                   // of all listeners, by their specs' names
	services  func() map[routing.EndpointsKey]bool // of all rules
	unmatched *routeStats
	unrouted  map[string]unroutedHost // by name
	version   int
	loaded    time.Time
}

type port struct {
	tls, passthrough bool
	listeners        map[string]*listener // by nameKey
}

type listener struct {
	protocol     routing.Protocol
	certificates []string
	clientAuth   *routing.ClientAuth
	clientCAs    *x509.CertPool
	hosts        map[string][]*host // by nameKey
}

type host struct {
	spec   routing.Host
	key    string // nameKey of its name
	routes []route
}

// route is a rule of one host.
type route struct {
	rule  *rule
	stats *routeStats
	host  *host
	exact bool // the host's name has no wildcard
}

// nameKey turns "*.example.com" into ".example.com", which is a suffix of the names that it matches.
func nameKey(name string) string { return strings.TrimPrefix(strings.ToLower(name), "*") }

// widen returns the next less specific key after a key that is not empty.
func widen(key string) string {
	if i := strings.IndexByte(key[1:], '.'); i >= 0 {
		return key[1+i:]
	}
	return ""
}

// compileTable compiles a table. It reuses the unchanged hosts of the old table, and changed hosts keep their compiled
// rules and counters where possible.
func compileTable(spec *routing.Table, old *table, certs *certificates, endpoints *endpoints) *table {
	t := &table{
		ports: map[netip.AddrPort]*port{}, hosts: make(map[string][]*host, len(old.hosts)),
		unmatched: old.unmatched, version: old.version + 1, loaded: time.Now(),
	}
	t.services = sync.OnceValue(t.listServices)
	c := hostCompiler{certs, endpoints, map[*routing.Rule]*rule{}, map[routeLabels]*routeStats{}, map[string]bool{}}
	for _, ls := range spec.Listeners {
		l := t.addListener(&ls, certs)
		if l == nil {
			continue
		}
		for i := range ls.Hosts {
			name := ls.Hosts[i].Name
			h := c.compile(&ls.Hosts[i], old.hosts[name])
			t.hosts[name] = append(t.hosts[name], h)
			l.hosts[h.key] = append(l.hosts[h.key], h)
		}
	}
	t.unrouted = unroutedHosts(t, old.unrouted)
	return t
}

// hostCompiler lets the changed hosts of one table share rules and counters.
type hostCompiler struct {
	certificates *certificates
	endpoints    *endpoints
	rules        map[*routing.Rule]*rule
	stats        map[routeLabels]*routeStats
	adopted      map[string]bool // the names whose old rules and counters are in the maps
}

// compile compiles a host, or reuses it if it is unchanged. old holds the previous table's hosts of the same name.
func (c *hostCompiler) compile(spec *routing.Host, old []*host) *host {
	for _, h := range old {
		if h.spec.SingleLabel == spec.SingleLabel && h.spec.Final == spec.Final &&
			slices.Equal(h.spec.Certificates, spec.Certificates) && slices.Equal(h.spec.Rules, spec.Rules) &&
			slices.Equal(h.spec.SpareCertificates, spec.SpareCertificates) {
			return h
		}
	}
	if !c.adopted[spec.Name] {
		c.adopted[spec.Name] = true
		for _, h := range old {
			for _, r := range h.routes {
				c.rules[r.rule.spec] = r.rule
				c.stats[r.stats.labels] = r.stats
			}
		}
	}
	h := &host{spec: *spec, key: nameKey(spec.Name)}
	for _, rs := range spec.Rules {
		if c.rules[rs] == nil {
			c.rules[rs] = compileRule(rs, c.certificates, c.endpoints)
		}
		labels := routeLabels{rs.Source, spec.Name, rs.Match.Path}
		if c.stats[labels] == nil {
			c.stats[labels] = &routeStats{labels: labels, id: rand.Uint64()}
		}
		exact := h.key != "" && h.key[0] != '.'
		h.routes = append(h.routes, route{rule: c.rules[rs], stats: c.stats[labels], host: h, exact: exact})
	}
	return h
}

// eachRoute may visit a route several times.
func (t *table) eachRoute(visit func(route)) {
	for _, hosts := range t.hosts {
		for _, h := range hosts {
			for _, r := range h.routes {
				visit(r)
			}
		}
	}
}

func (t *table) listServices() map[routing.EndpointsKey]bool {
	services := map[routing.EndpointsKey]bool{}
	add := func(r *rule) {
		for _, key := range r.services {
			services[key] = true
		}
	}
	guards := map[*guard]bool{}
	t.eachRoute(func(r route) {
		add(r.rule)
		for _, g := range r.rule.guards {
			guards[g] = true
		}
	})
	for g := range guards {
		for _, r := range g.rules {
			add(r)
		}
	}
	return services
}

// addListener returns nil if an earlier listener conflicts with spec.
func (t *table) addListener(spec *routing.Listener, certs *certificates) *listener {
	addr := netip.AddrPortFrom(spec.Address.Unmap(), spec.Port)
	secure := spec.Protocol != routing.HTTP
	p := t.ports[addr]
	if p == nil {
		p = &port{tls: secure, listeners: map[string]*listener{}}
		t.ports[addr] = p
	}
	l := p.listeners[nameKey(spec.Hostname)]
	conflicts := l != nil && (l.protocol != spec.Protocol || !satisfies(l.clientAuth, spec.ClientAuth))
	if p.tls != secure || conflicts {
		return nil
	}
	if l == nil {
		l = &listener{protocol: spec.Protocol, clientAuth: spec.ClientAuth, hosts: make(map[string][]*host, len(spec.Hosts))}
		if spec.ClientAuth != nil {
			l.clientCAs = certs.pool(spec.ClientAuth.CAs)
		}
		p.listeners[nameKey(spec.Hostname)] = l
		p.passthrough = p.passthrough || spec.Protocol == routing.TLSPassthrough
	}
	l.certificates = append(l.certificates, spec.Certificates...)
	return l
}

// satisfies reports whether a client that passed one check may use a listener that requires another.
func satisfies(passed, required *routing.ClientAuth) bool {
	return required == nil || required.Optional || passed != nil && *passed == *required
}

func (t *table) port(local netip.AddrPort) *port {
	if p := t.ports[local]; p != nil {
		return p
	}
	return t.ports[netip.AddrPortFrom(netip.Addr{}, local.Port())]
}

// listener returns the most specific listener of a name, or nil. The port may be nil.
func (p *port) listener(name string) *listener {
	if p == nil {
		return nil
	}
	for key := name; ; key = widen(key) {
		if l := p.listeners[key]; l != nil || key == "" {
			return l
		}
	}
}

// findHost visits the hosts that match a name, the most specific first, until found returns true. If stopAtFinal is set, it
// does not go on to less specific names after a Final host.
func (l *listener) findHost(name string, stopAtFinal bool, found func(*host) bool) {
	key := name
	for strippedLabels := 0; ; strippedLabels++ {
		last := key == ""
		for _, h := range l.hosts[key] {
			if h.spec.SingleLabel && strippedLabels != 1 && strings.HasPrefix(key, ".") {
				continue
			}
			if found(h) {
				return
			}
			if stopAtFinal && h.spec.Final {
				last = true
			}
		}
		if last {
			return
		}
		key = widen(key)
	}
}

// route returns the first route of a name that matches, or nil.
func (l *listener) route(name string, matches func(*rule) bool) (found *route) {
	l.findHost(name, true, func(h *host) bool {
		for i := range h.routes {
			if matches(h.routes[i].rule) {
				found = &h.routes[i]
				return true
			}
		}
		return false
	})
	return found
}
