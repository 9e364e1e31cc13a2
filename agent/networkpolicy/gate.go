//go:build linux

package networkpolicy

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/network/serviceproxy"
	"github.com/holt-project/holt/internal/netpolicy"
)

// loopback is the link by which the node's own programs reach the proxy.
const loopback = "lo"

// The gate's work grows with the product of pods, destinations, backends and rules, and no per-namespace limit caps that.
// A destination that would exceed these limits is left unchecked: all its clients reach the proxy, which resets the
// connections that Permits denies.
const (
	maxGateSteps    = 10_000_000 // terms in one update
	maxGateSize     = 200_000    // elements
	elementsPerRule = 50
	recheckInterval = time.Minute
)

// destination is what the proxy intercepts. An unspecified address means all addresses of the node, and the port 0 all ports.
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
	model *netpolicy.Model
	table *table

	restricted *object // the links of pods that are isolated for egress
	hairpins   *object // each pod's link twice, for a packet that NAT sends back to its pod

	clients   map[string]*netpolicy.Endpoint // by link
	frontends map[destination]*frontend
	byBackend map[netip.Addr]map[*frontend]bool

	changedClients   map[string]bool
	changedFrontends map[*frontend]bool

	unchecked  map[*frontend]bool
	rechecked  time.Time
	chainUsers map[blocksChain]int
	steps      int64 // of this update
	size       int   // in elements
}

// frontend is the gate's state for one destination.
type frontend struct {
	destination
	backends  []netip.AddrPort
	open      bool            // some backend admits every client
	permitted map[string]bool // the links that have an element
	chain     blocksChain     // zero unless other clients are admitted by blocks
}

// blocksChain describes the chain that admits the remaining clients according to the ipBlocks of some rules.
type blocksChain struct {
	name string
	size int // in elements
}

func blocksChainOf(f *family, rules map[string]*netpolicy.Rule) (c blocksChain) {
	if len(rules) > 0 {
		c.name = "from" + f.suffix + "_" + netpolicy.Digest(slices.Sorted(maps.Keys(rules)))
	}
	for _, r := range rules {
		c.size += elementsPerRule + len(r.Blocks)
	}
	return c
}

func newGate(cfg Config, m *netpolicy.Model, t *table) *gate {
	return &gate{
		cfg:              cfg,
		model:            m,
		table:            t,
		restricted:       t.set("restricted", inputLink),
		hairpins:         t.set("hairpins", inputLink, outputLink),
		clients:          map[string]*netpolicy.Endpoint{loopback: {Addrs: cfg.NodeIPs}},
		frontends:        map[destination]*frontend{},
		byBackend:        map[netip.Addr]map[*frontend]bool{},
		changedClients:   map[string]bool{},
		changedFrontends: map[*frontend]bool{},
		unchecked:        map[*frontend]bool{},
		rechecked:        time.Now(),
		chainUsers:       map[blocksChain]int{},
	}
}

// sets returns the permitted pairs of link and destination, the map from a destination to its chain for all other
// clients, and the fields of a destination.
func (g *gate) sets(f *family, wildcard bool) (permitted, others *object, fields []field) {
	name := "services" + f.suffix
	fields = []field{f.destination, l4Protocol, serverPort}
	if wildcard {
		name = "ports" + f.suffix
		fields = fields[1:]
	}
	return g.table.set(name+"_permitted", append([]field{inputLink}, fields...)...), g.table.verdictMap(name, fields...), fields
}

// allPorts returns the set of the cluster IPs that forward all ports. The gate cannot know each port's verdict in advance, so it
// leaves their clients to the proxy, which asks Permits.
func (g *gate) allPorts(f *family) *object { return g.table.set("all_ports"+f.suffix, f.destination) }

// toAllPorts matches the packets to those addresses, in a rule of the chain c.
func (g *gate) toAllPorts(c *object, f *family) exprs {
	return slices.Concat(f.match(), lookUp(c.use(g.allPorts(f)), f.destination))
}

// chain returns the chain for packets on their way to the proxy. For a destination without backends, such as cluster DNS,
// the chain reaches no verdict, and the pod's egress rules decide by the destination address.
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
			c.rule(g.toAllPorts(c, f), accept)
		}
	})
}

// othersChain returns the chain for the clients that have no element in the permitted set.
func (g *gate) othersChain(f *family, rules map[string]*netpolicy.Rule, open bool) *object {
	if open {
		return g.table.chain("open", func(c *object) {
			g.deny(c, lookUp(g.restricted, inputLink))
			c.rule(accept)
		})
	}
	if len(rules) == 0 {
		return g.table.chain("closed", func(c *object) { g.deny(c, nil) })
	}
	return g.table.chain(blocksChainOf(f, rules).name, func(c *object) {
		g.deny(c, lookUp(g.restricted, inputLink))
		g.deny(c, inputLink.is([]byte(linkKey(loopback))...))
		for _, r := range rules {
			if set := g.table.intervals(f, r.Blocks); set != nil {
				c.rule(f.match(), lookUp(c.use(set), f.source), accept)
			}
		}
		g.deny(c, nil)
	})
}

// deny adds the rules that drop the matching packets, and log them so that holt status sees the failed connections.
func (g *gate) deny(c *object, match exprs) {
	if g.cfg.MissRule != nil {
		if log := g.cfg.MissRule(); log != nil {
			c.rule(match, log)
		}
	}
	c.rule(match, exprs{&expr.Counter{}}, drop)
}

// setClient records the pod behind a link. e is nil if the pod is gone.
func (g *gate) setClient(link string, e *netpolicy.Endpoint) {
	g.clients[link] = e
	if e == nil {
		delete(g.clients, link)
	}
	g.changedClients[link] = true
	g.table.keep(g.restricted, linkKey(link), e.Isolated(netpolicy.Egress))
	g.table.keep(g.hairpins, linkKey(link)+linkKey(link), e != nil)
}

func (g *gate) setDestination(d destination, backends []netip.AddrPort) {
	if addr := d.addr.Addr(); d.addr.Port() == 0 {
		if d.protocol == unix.IPPROTO_TCP { // UDP never has backends without TCP
			g.table.keep(g.allPorts(familyOf(addr)), addrKey(addr), len(backends) > 0)
		}
		return
	}
	f := g.frontends[d]
	if f == nil {
		f = &frontend{destination: d, permitted: map[string]bool{}}
		g.frontends[d] = f
	}
	for _, b := range f.backends {
		delete(g.byBackend[b.Addr()], f)
		if len(g.byBackend[b.Addr()]) == 0 {
			delete(g.byBackend, b.Addr())
		}
	}
	for _, b := range backends {
		if g.byBackend[b.Addr()] == nil {
			g.byBackend[b.Addr()] = map[*frontend]bool{}
		}
		g.byBackend[b.Addr()][f] = true
	}
	f.backends = backends
	g.changedFrontends[f] = true
}

// update decides again about each pair whose client or backends have changed.
func (g *gate) update() {
	g.steps = 0
	for addr := range g.model.Touched() {
		maps.Copy(g.changedFrontends, g.byBackend[addr])
	}
	if len(g.unchecked) > 0 && time.Since(g.rechecked) > recheckInterval {
		g.rechecked = time.Now()
		maps.Copy(g.changedFrontends, g.unchecked)
	}
	for link := range g.changedClients {
		for _, f := range g.frontends {
			if g.clients[link] == nil {
				g.permit(link, f, false)
				continue
			}
			if g.changedFrontends[f] || g.unchecked[f] {
				continue
			}
			withinLimits := g.decide(link, f)
			if !withinLimits {
				g.changedFrontends[f] = true
			}
		}
	}
	for f := range g.changedFrontends {
		g.updateFrontend(f)
	}
	g.changedClients = map[string]bool{}
	g.changedFrontends = map[*frontend]bool{}
}

func (g *gate) updateFrontend(f *frontend) {
	_, others, _ := g.sets(familyOf(f.addr.Addr()), f.addr.Addr().IsUnspecified())
	delete(g.unchecked, f)
	if len(f.backends) > 0 && f.backends[0] != serviceproxy.UnknownBackend {
		if chain := g.check(f); chain != nil {
			g.table.put(others, f.key(), chain)
			return
		}
	}
	for link := range f.permitted {
		g.permit(link, f, false)
	}
	g.setChain(f, blocksChain{})
	if len(f.backends) == 0 {
		g.table.keep(others, f.key(), false)
		delete(g.frontends, f.destination)
		return
	}
	g.unchecked[f] = true
	g.table.put(others, f.key(), g.table.chain("unchecked", func(c *object) { c.rule(accept) }))
}

// check decides about all clients of the frontend, and returns the chain for the other clients. It returns nil if
// that would exceed a limit.
func (g *gate) check(f *frontend) *object {
	for _, b := range f.backends {
		if !g.spend(g.model.At(b.Addr()).Terms(netpolicy.Ingress)) {
			return nil
		}
	}
	var rules map[string]*netpolicy.Rule
	rules, f.open = g.model.OutsideClients(f.protocol, f.backends)
	g.setChain(f, blocksChainOf(familyOf(f.addr.Addr()), rules))
	if g.size > maxGateSize {
		return nil
	}
	for link := range g.clients {
		if !g.decide(link, f) {
			return nil
		}
	}
	return g.othersChain(familyOf(f.addr.Addr()), rules, f.open)
}

// setChain counts a chain's size once, however many frontends share the chain.
func (g *gate) setChain(f *frontend, now blocksChain) {
	if old := f.chain; old.size > 0 {
		g.chainUsers[old]--
		if g.chainUsers[old] == 0 {
			delete(g.chainUsers, old)
			g.size -= old.size
		}
	}
	f.chain = now
	if now.size > 0 {
		g.chainUsers[now]++
		if g.chainUsers[now] == 1 {
			g.size += now.size
		}
	}
}

// spend charges a decision about this many terms to the current update, and reports whether the update is still within
// its limit.
func (g *gate) spend(terms int64) bool {
	g.steps += 1 + terms
	return g.steps <= maxGateSteps
}

// decide adds or removes the element that lets the client behind a link reach the frontend. It returns false, and changes
// no element, if that would exceed one of the gate's limits.
func (g *gate) decide(link string, f *frontend) bool {
	want := false
	client := g.clients[link]
	if !f.open || client.Isolated(netpolicy.Egress) {
		from := client.Addrs.For(f.addr.Addr())
		for _, b := range f.backends {
			if g.steps > maxGateSteps {
				return false
			}
			terms := client.Terms(netpolicy.Egress) + g.model.At(b.Addr()).Terms(netpolicy.Ingress)
			if !g.spend(terms) {
				return false
			}
			if g.model.Permits(from, f.protocol, b, false) {
				want = true
				break
			}
		}
	}
	if want && !f.permitted[link] && g.size >= maxGateSize {
		return false
	}
	g.permit(link, f, want)
	return true
}

func (g *gate) permit(link string, f *frontend, want bool) {
	if want == f.permitted[link] {
		return
	}
	if want {
		f.permitted[link] = true
		g.size++
	} else {
		delete(f.permitted, link)
		g.size--
	}
	permitted, _, _ := g.sets(familyOf(f.addr.Addr()), f.addr.Addr().IsUnspecified())
	g.table.keep(permitted, linkKey(link)+f.key(), want)
}
