package httpproxy

import (
	"cmp"
	"crypto/x509"
	"net/netip"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/routing"
)

// table is a routing.Table with indexes. It is immutable.
type table struct {
	ports     map[netip.AddrPort]*port
	rules     map[*routing.Rule]*rule
	stats     map[routeLabels]*routeStats
	services  map[routing.EndpointsKey]bool
	unmatched *routeStats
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
	singleLabel, final bool
	certificates       []string
	routes             []route
}

// route is a rule of one host.
type route struct {
	rule  *rule
	stats *routeStats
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

// compileTable takes compiled rules and counters over from the old table.
func compileTable(spec *routing.Table, old *table, certs *certificates) *table {
	t := &table{
		services: make(map[routing.EndpointsKey]bool, len(old.services)),
		ports:    map[netip.AddrPort]*port{}, rules: make(map[*routing.Rule]*rule, len(old.rules)),
		stats: make(map[routeLabels]*routeStats, len(old.stats)), unmatched: old.unmatched, version: old.version + 1, loaded: time.Now(),
	}
	for _, ls := range spec.Listeners {
		l := t.addListener(&ls)
		if l == nil {
			continue
		}
		for _, hs := range ls.Hosts {
			key := nameKey(hs.Name)
			h := &host{singleLabel: hs.SingleLabel && strings.HasPrefix(key, "."), final: hs.Final, certificates: hs.Certificates}
			for _, rs := range hs.Rules {
				r := cmp.Or(t.rules[rs], old.rules[rs])
				if r == nil {
					r = compileRule(rs, certs)
				}
				labels := routeLabels{rs.Source, hs.Name, rs.Match.Path}
				stats := cmp.Or(t.stats[labels], old.stats[labels])
				if stats == nil {
					stats = new(routeStats)
				}
				t.rules[rs], t.stats[labels] = r, stats
				for _, service := range r.services {
					t.services[service] = true
				}
				h.routes = append(h.routes, route{r, stats, key != "" && key[0] != '.'})
			}
			l.hosts[key] = append(l.hosts[key], h)
		}
	}
	return t
}

// addListener returns nil if an earlier listener conflicts with spec.
func (t *table) addListener(spec *routing.Listener) *listener {
	addr, secure := netip.AddrPortFrom(spec.Address.Unmap(), spec.Port), spec.Protocol != routing.HTTP
	p := t.ports[addr]
	if p == nil {
		p = &port{tls: secure, listeners: map[string]*listener{}}
		t.ports[addr] = p
	}
	l := p.listeners[nameKey(spec.Hostname)]
	if p.tls != secure || l != nil && (l.protocol != spec.Protocol || !satisfies(l.clientAuth, spec.ClientAuth)) {
		return nil
	}
	if l == nil {
		l = &listener{protocol: spec.Protocol, clientAuth: spec.ClientAuth, hosts: make(map[string][]*host, len(spec.Hosts))}
		if spec.ClientAuth != nil {
			l.clientCAs = certPool(spec.ClientAuth.CAs)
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

// findHost visits the hosts of a name, the most specific first, until found returns true. With routes set, it stops
// after a final host's name.
func (l *listener) findHost(name string, routes bool, found func(*host) bool) {
	for key, labels := name, 0; ; key, labels = widen(key), labels+1 {
		last := key == ""
		for _, h := range l.hosts[key] {
			if h.singleLabel && labels != 1 {
				continue
			}
			if found(h) {
				return
			}
			last = last || routes && h.final
		}
		if last {
			return
		}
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
