package networkpolicy

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// loopback is the link by which the node's own programs reach the proxy.
const loopback = "lo"

// destination is what the proxy intercepts. An unspecified address means all addresses of the node.
type destination struct {
	protocol uint8
	addr     netip.AddrPort
}

func (d destination) key() string {
	key := string([]byte{d.protocol, 0, 0, 0}) + portKey(d.addr.Port())
	if d.addr.Addr().IsUnspecified() {
		return key
	}
	return addrKey(d.addr.Addr()) + key
}

// gate drops a client's first packet to the proxy unless some backend of the destination is permitted.
type gate struct {
	cfg   Config
	model *model
	table *table

	restricted *object // the links of pods that are isolated for egress
	hairpins   *object // each pod's link twice, for a packet that NAT sends back to its pod

	clients   map[string]*endpoint // by link
	frontends map[destination]*frontend
	byBackend map[netip.Addr]map[*frontend]bool

	changedClients   map[string]bool
	changedFrontends map[*frontend]bool
}

type frontend struct {
	destination
	backends  []netip.AddrPort
	open      bool            // some backend admits every client
	permitted map[string]bool // the links that have an element
}

func newGate(cfg Config, m *model, t *table) *gate {
	return &gate{cfg: cfg, model: m, table: t,
		restricted: t.set("restricted", inputLink), hairpins: t.set("hairpins", inputLink, outputLink),
		clients:   map[string]*endpoint{loopback: {addrs: cfg.NodeIPs}},
		frontends: map[destination]*frontend{}, byBackend: map[netip.Addr]map[*frontend]bool{},
		changedClients: map[string]bool{}, changedFrontends: map[*frontend]bool{}}
}

// sets returns the permitted pairs of link and destination, the map from a destination to its chain for all other
// clients, and the fields of a destination.
func (g *gate) sets(f *family, wildcard bool) (permitted, others *object, fields []field) {
	name, fields := "services"+f.suffix, []field{f.destination, l4Protocol, serverPort}
	if wildcard {
		name, fields = "ports"+f.suffix, fields[1:]
	}
	return g.table.set(name+"_permitted", append([]field{inputLink}, fields...)...), g.table.verdictMap(name, fields...), fields
}

// chain gets the packets that go to the proxy. It returns for a destination without backends, such as cluster DNS. The
// pod's egress rules then decide by the address.
func (g *gate) chain() *object {
	return g.table.chain("proxied", func(c *object) {
		const syn = 0x02
		c.use(g.restricted)
		c.rule(l4Protocol.is(unix.IPPROTO_TCP), tcpFlags.masked(expr.CmpOpEq, syn), accept) // the service range is not tracked
		c.rule(familyOf(g.cfg.DNS).match(), familyOf(g.cfg.DNS).destination.is(g.cfg.DNS.AsSlice()...), leave)
		for _, subnet := range g.cfg.PodCIDRs { // the tunnel between proxies
			c.rule(familyOf(subnet.Addr()).destination.within(subnet), leave)
		}
		for _, f := range []*family{ipv4, ipv6} {
			scope := f.match()
			for _, wildcard := range []bool{false, true} {
				permitted, others, fields := g.sets(f, wildcard)
				c.rule(scope, lookUp(c.use(permitted), append([]field{inputLink}, fields...)...), accept)
				c.rule(scope, lookUp(c.use(others), fields...))
				scope = slices.Concat(scope, routeType.is(word(unix.RTN_LOCAL)...))
			}
		}
	})
}

// othersChain decides about the clients that have no element.
func (g *gate) othersChain(f *family, rules map[string]*rule, open bool) *object {
	counted := exprs{&expr.Counter{}}
	if open {
		return g.table.chain("open", func(c *object) {
			c.rule(lookUp(g.restricted, inputLink), counted, drop)
			c.rule(accept)
		})
	}
	if len(rules) == 0 {
		return g.table.chain("closed", func(c *object) { c.rule(counted, drop) })
	}
	return g.table.chain("from"+f.suffix+"_"+digest(slices.Sorted(maps.Keys(rules))), func(c *object) {
		c.rule(lookUp(g.restricted, inputLink), counted, drop)
		c.rule(inputLink.is([]byte(linkKey(loopback))...), counted, drop)
		for _, r := range rules {
			if set := g.table.intervals(f, r.blocks); set != nil {
				c.rule(f.match(), lookUp(c.use(set), f.source), accept)
			}
		}
		c.rule(counted, drop)
	})
}

// setClient takes nil for a pod that has gone.
func (g *gate) setClient(link string, e *endpoint) {
	if g.clients[link] = e; e == nil {
		delete(g.clients, link)
	}
	g.changedClients[link] = true
	g.table.keep(g.restricted, linkKey(link), e.isolated(egress))
	g.table.keep(g.hairpins, linkKey(link)+linkKey(link), e != nil)
}

func (g *gate) setDestination(d destination, backends []netip.AddrPort) {
	f := g.frontends[d]
	if f == nil {
		f = &frontend{destination: d, permitted: map[string]bool{}}
		g.frontends[d] = f
	}
	for _, b := range f.backends {
		if delete(g.byBackend[b.Addr()], f); len(g.byBackend[b.Addr()]) == 0 {
			delete(g.byBackend, b.Addr())
		}
	}
	for _, b := range backends {
		if g.byBackend[b.Addr()] == nil {
			g.byBackend[b.Addr()] = map[*frontend]bool{}
		}
		g.byBackend[b.Addr()][f] = true
	}
	f.backends, g.changedFrontends[f] = backends, true
}

// update decides again about each pair whose client or backends have changed.
func (g *gate) update() {
	for addr := range g.model.touched {
		for f := range g.byBackend[addr] {
			g.changedFrontends[f] = true
		}
	}
	for link := range g.changedClients {
		for _, f := range g.frontends {
			if !g.changedFrontends[f] || g.clients[link] == nil {
				g.decide(link, f)
			}
		}
	}
	for f := range g.changedFrontends {
		var rules map[string]*rule
		rules, f.open = g.model.outsideClients(f.protocol, f.backends)
		for link := range g.clients {
			g.decide(link, f)
		}
		family := familyOf(f.addr.Addr())
		if _, others, _ := g.sets(family, f.addr.Addr().IsUnspecified()); len(f.backends) > 0 {
			g.table.put(others, f.key(), g.othersChain(family, rules, f.open))
		} else {
			g.table.keep(others, f.key(), false)
			delete(g.frontends, f.destination)
		}
	}
	g.changedClients, g.changedFrontends = map[string]bool{}, map[*frontend]bool{}
}

func (g *gate) decide(link string, f *frontend) {
	want := false
	if client := g.clients[link]; client != nil && (!f.open || client.isolated(egress)) {
		from := client.addrs.For(f.addr.Addr())
		want = slices.ContainsFunc(f.backends, func(b netip.AddrPort) bool { return g.model.permits(from, f.protocol, b, false) })
	}
	if want == f.permitted[link] {
		return
	}
	if f.permitted[link] = true; !want {
		delete(f.permitted, link)
	}
	permitted, _, _ := g.sets(familyOf(f.addr.Addr()), f.addr.Addr().IsUnspecified())
	g.table.keep(permitted, linkKey(link)+f.key(), want)
}
