//go:build linux

package networkpolicy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/ports"
)

// ruleset translates the model to the table. It exists while policies are enforced.
type ruleset struct {
	model    *model
	table    *table
	families []*family
	gate     *gate

	pods   [directions]*object      // maps from the link of an isolated pod to its chain
	links  map[string]bool          // of all local pods
	groups map[*object]*group       // the sets that follow endpoints
	owners map[netip.Addr]types.UID // of the addresses that are local or have been in a group
	loads  map[string]load          // of the namespaces with local pods
	// The connections of these addresses belong to former pods.
	staleLocal, staleRemote addrSet
}

// group fills a set from the endpoints.
type group struct {
	family   *family
	elements memberFunc
	members  map[netip.Addr][]string
}

func newRuleset(cfg Config, m *model, destinations map[destination][]netip.AddrPort) *ruleset {
	t := newTable()
	r := &ruleset{model: m, table: t, links: map[string]bool{}, groups: map[*object]*group{}, owners: map[netip.Addr]types.UID{},
		loads: map[string]load{}, staleLocal: addrSet{}, staleRemote: addrSet{}}
	t.removed = func(o *object) { delete(r.groups, o) }
	for _, subnet := range cfg.PodCIDRs {
		r.families = append(r.families, familyOf(subnet.Addr()))
	}
	r.gate = newGate(cfg, m, t)
	established := connState.masked(expr.CmpOpNeq, word(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED)...)
	overlay := r.overlayChain()
	toOverlay := slices.Concat(l4Protocol.is(unix.IPPROTO_UDP), serverPort.is(portBytes(ports.VXLAN)...))
	// An accept ends only its own base chain, so a forwarded packet has to pass both directions.
	for d, link := range [directions]field{ingress: outputLink, egress: inputLink} {
		r.pods[d] = t.verdictMap(podsMap(direction(d)), link)
		t.baseChain(fmt.Sprint("forward_", direction(d)), nftables.ChainHookForward, func(c *object) {
			c.rule(established, accept)
			c.rule(toOverlay, jump(c.use(overlay)))
			c.rule(lookUp(c.use(r.gate.hairpins), inputLink, outputLink), accept)
			c.rule(lookUp(c.use(r.pods[d]), link))
		})
	}
	t.baseChain("input", nftables.ChainHookInput, func(c *object) {
		const (
			neighborSolicitation  = 135
			neighborAdvertisement = 136
		)
		c.rule(established, accept)
		c.rule(packetMark.masked(expr.CmpOpNeq, word(cfg.ProxyMark)...), jump(c.use(r.gate.chain())))
		c.rule(l4Protocol.is(unix.IPPROTO_ICMPV6), icmpType.between([]byte{neighborSolicitation}, []byte{neighborAdvertisement}), accept)
		c.rule(toOverlay, jump(c.use(overlay)))
		c.rule(lookUp(c.use(r.pods[egress]), inputLink))
	})
	for d, backends := range destinations {
		r.gate.setDestination(d, backends)
	}
	for addr := range m.claims {
		m.touched[addr] = true
		if e := m.at(addr); e.link != "" { // running pods keep their connections
			r.owners[addr] = e.uid()
		}
	}
	return r
}

// overlayChain drops VXLAN from local pods to nodes. The inner packet could name any pod as its source.
func (r *ruleset) overlayChain() *object {
	return r.table.chain("overlay", func(c *object) {
		for _, subnet := range r.model.subnets {
			f := familyOf(subnet.Addr())
			nodes := r.group("nodes"+f.suffix, f, func(addr netip.Addr, e *endpoint) []string {
				if e.node.IsValid() {
					return []string{addrKey(addr)}
				}
				return nil
			}, f.destination)
			c.rule(f.source.within(subnet), lookUp(c.use(nodes), f.destination), exprs{&expr.Counter{}}, drop)
			c.rule(f.source.within(subnet), routeType.masked(expr.CmpOpNeq, word(^uint32(unix.RTN_UNICAST))...), drop)
		}
	})
}

// update brings the table up to the model's touched addresses.
func (r *ruleset) update() {
	for addr := range r.model.touched {
		if e := r.model.at(addr); e != nil && e.link != "" {
			r.links[e.link] = true
		}
	}
	r.reweigh()
	for addr := range r.model.touched {
		e := r.model.at(addr)
		if owner, ok := r.owners[addr]; ok && owner != e.uid() {
			delete(r.owners, addr)
			if !r.model.isLocal(addr) {
				r.staleRemote[addr] = true
			}
		}
		for set, g := range r.groups {
			r.updateMember(set, g, addr)
		}
		if e != nil && e.link != "" {
			if _, ok := r.owners[addr]; !ok {
				r.owners[addr] = e.uid()
				r.staleLocal[addr] = true
			}
			r.setPod(e.link, e)
		}
	}
	for link := range r.links {
		if r.model.endpoints[key{fromLease, link}] == nil {
			delete(r.links, link)
			r.setPod(link, nil)
		}
	}
	r.gate.update()
}

// uid tells the successive owners of an address apart.
func (e *endpoint) uid() types.UID {
	switch {
	case e == nil:
		return ""
	case e.link != "" || e.pod == nil:
		return types.UID(e.link)
	}
	return e.pod.UID
}

// setPod takes nil for a pod that has gone.
func (r *ruleset) setPod(link string, e *endpoint) {
	r.gate.setClient(link, e)
	for d := range directions {
		switch {
		case !e.isolated(d):
			r.table.keep(r.pods[d], linkKey(link), false)
		case e.pod != nil && r.loads[e.pod.Namespace].excess != nil:
			r.table.put(r.pods[d], linkKey(link), r.podChain(d, nil))
		default:
			r.table.put(r.pods[d], linkKey(link), r.podChain(d, e.policies[d]))
		}
	}
}

// podChain is shared by the pods that have these policies.
func (r *ruleset) podChain(d direction, policies []*policy) *object {
	policies = slices.SortedFunc(slices.Values(policies), func(a, b *policy) int { return strings.Compare(a.id, b.id) })
	ids := make([]string, len(policies))
	for i, p := range policies {
		ids[i] = p.id
	}
	return r.table.chain(fmt.Sprint(d, "_", digest(ids)), func(c *object) {
		for _, p := range policies {
			c.rule(jump(c.use(r.policyChain(d, p))))
		}
		c.rule(exprs{&expr.Counter{}}, drop)
	})
}

// policyChain matches the peers, and further chains match the ports. So the rules grow with the sum of both.
func (r *ruleset) policyChain(d direction, p *policy) *object {
	return r.table.chain(fmt.Sprint(d, "/", p.id), func(c *object) {
		for i, rule := range p.rules[d] {
			verdict := accept
			if rule.ports != nil {
				verdict = jump(c.use(r.portsChain(p.ruleName(d, i), d, p, rule)))
			}
			if rule.anyPeer {
				c.rule(verdict)
				continue
			}
			for _, f := range r.families {
				peer := [directions]field{ingress: f.source, egress: f.destination}[d]
				selected := r.group("peers"+f.suffix+"_"+rule.peersID, f, rule.selectedPeers, peer)
				c.rule(f.match(), lookUp(c.use(selected), peer), verdict)
				if blocks := r.table.intervals(f, rule.blocks); blocks != nil {
					c.rule(f.match(), lookUp(c.use(blocks), peer), verdict)
				}
			}
		}
	})
}

// mostPortRules is the longest list of a protocol's ports that gets rules instead of a set. The kernel finds a set in a
// linked list, so its time grows with the square of the sets.
const mostPortRules = 4

func (r *ruleset) portsChain(name string, d direction, p *policy, rule *rule) *object {
	return r.table.chain(name, func(c *object) {
		for i, all := range rule.ports.numbered {
			if len(all) > mostPortRules {
				c.rule(l4Protocol.is(protocols[i]), lookUp(c.use(r.table.portIntervals(all)), serverPort), accept)
				continue
			}
			for _, one := range all {
				c.rule(l4Protocol.is(protocols[i]), serverPort.between(portBytes(one.first), portBytes(one.last)), accept)
			}
		}
		if len(rule.ports.named) == 0 {
			return
		}
		for _, f := range r.families {
			fields := []field{f.destination, l4Protocol, serverPort}
			c.rule(f.match(), lookUp(c.use(r.group(name+"/named"+f.suffix, f, p.namedPorts(d, rule), fields...)), fields...), accept)
		}
	})
}

func (r *ruleset) group(name string, f *family, elements memberFunc, fields ...field) *object {
	set := r.table.set(name, fields...)
	if r.groups[set] == nil {
		r.groups[set] = &group{f, elements, map[netip.Addr][]string{}}
		for addr := range r.model.claims {
			r.updateMember(set, r.groups[set], addr)
		}
	}
	return set
}

func (r *ruleset) updateMember(set *object, g *group, addr netip.Addr) {
	for _, element := range g.members[addr] {
		r.table.keep(set, element, false)
	}
	delete(g.members, addr)
	e := r.model.at(addr)
	if e == nil || familyOf(addr) != g.family {
		return
	}
	for _, element := range g.elements(addr, e) {
		r.table.keep(set, element, true)
		g.members[addr] = append(g.members[addr], element)
		if _, ok := r.owners[addr]; !ok && e.link == "" {
			r.owners[addr] = e.uid()
		}
	}
}

// selectedPeers is the memberFunc of the peers that the rule's blocks lack.
func (r *rule) selectedPeers(addr netip.Addr, e *endpoint) []string {
	if !r.blocks.contains(addr) && r.selects(e, true) {
		return []string{addrKey(addr)}
	}
	return nil
}

// namedPorts returns the memberFunc of the servers' ports that a rule of the policy names.
func (p *policy) namedPorts(d direction, r *rule) memberFunc {
	return func(addr netip.Addr, e *endpoint) (elements []string) {
		if d == ingress && (e.link == "" || !p.subjects.matches(e)) || d == egress && !r.matchesPeer(addr, e, false) {
			return nil
		}
		for _, port := range r.ports.named {
			for _, number := range port.numbers(e) {
				elements = append(elements, destination{port.protocol, netip.AddrPortFrom(addr, number)}.key())
			}
		}
		return elements
	}
}
