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

	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/netpolicy"
)

// ruleset translates the model to the table. It exists while policies are enforced.
type ruleset struct {
	model    *netpolicy.Model
	table    *table
	families []*family
	gate     *gate

	pods   [netpolicy.Directions]*object // maps from the link of an isolated pod to its chain
	links  map[string]bool               // of all local pods
	groups map[*object]*group            // the sets that follow endpoints
	owners map[netip.Addr]types.UID      // of the addresses that are local or have been in a group
	loads  map[string]load               // of the namespaces with local pods
	// The connections of these addresses belong to former pods.
	staleLocal, staleRemote addrSet
}

// memberFunc returns the elements that an endpoint's address has in a set.
type memberFunc func(netip.Addr, *netpolicy.Endpoint) []string

// group fills a set from the endpoints.
type group struct {
	family   *family
	elements memberFunc
	members  map[netip.Addr][]string
}

func newRuleset(cfg Config, m *netpolicy.Model, destinations map[destination][]netip.AddrPort) *ruleset {
	t := newTable()
	r := &ruleset{
		model:       m,
		table:       t,
		links:       map[string]bool{},
		groups:      map[*object]*group{},
		owners:      map[netip.Addr]types.UID{},
		loads:       map[string]load{},
		staleLocal:  addrSet{},
		staleRemote: addrSet{},
	}
	t.removed = func(o *object) { delete(r.groups, o) }
	for _, subnet := range cfg.PodCIDRs {
		r.families = append(r.families, familyOf(subnet.Addr()))
	}
	r.gate = newGate(cfg, m, t)

	established := connState.masked(expr.CmpOpNeq, word(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED)...)
	overlay := r.overlayChain(cfg.PodCIDRs)
	toOverlay := slices.Concat(l4Protocol.is(unix.IPPROTO_UDP), serverPort.is(portBytes(ports.VXLAN)...))
	// An accept ends only its own base chain, so a forwarded packet has to pass both directions.
	for d, link := range [netpolicy.Directions]field{netpolicy.Ingress: outputLink, netpolicy.Egress: inputLink} {
		r.pods[d] = t.verdictMap(podsMap(netpolicy.Direction(d)), link)
		t.baseChain(fmt.Sprint("forward_", netpolicy.Direction(d)), nftables.ChainHookForward, func(c *object) {
			c.rule(established, accept)
			c.rule(toOverlay, jump(c.use(overlay)))
			c.rule(lookUp(c.use(r.gate.hairpins), inputLink, outputLink), accept)
			c.rule(lookUp(c.use(r.pods[d]), link))
		})
	}
	t.baseChain("input", nftables.ChainHookInput, func(c *object) {
		const (
			echoRequest           = 8
			echoRequest6          = 128
			neighborSolicitation  = 135
			neighborAdvertisement = 136
		)
		c.rule(established, accept)
		c.rule(packetMark.masked(expr.CmpOpNeq, word(cfg.ProxyMark)...), jump(c.use(r.gate.chain())))
		c.rule(l4Protocol.is(unix.IPPROTO_ICMPV6), icmpType.between([]byte{neighborSolicitation}, []byte{neighborAdvertisement}), accept)
		// The node itself answers a ping of a cluster IP, so it reaches no pod.
		c.rule(l4Protocol.is(unix.IPPROTO_ICMP), icmpType.is(echoRequest), r.gate.toAllPorts(c, ipv4), accept)
		c.rule(l4Protocol.is(unix.IPPROTO_ICMPV6), icmpType.is(echoRequest6), r.gate.toAllPorts(c, ipv6), accept)
		c.rule(toOverlay, jump(c.use(overlay)))
		c.rule(lookUp(c.use(r.pods[netpolicy.Egress]), inputLink))
	})

	for d, backends := range destinations {
		r.gate.setDestination(d, backends)
	}
	for addr := range m.Addrs() {
		e := m.At(addr)
		m.Touch(e)
		if e.Link != "" { // running pods keep their connections
			r.owners[addr] = ownerOf(e)
		}
	}
	return r
}

// overlayChain drops VXLAN from local pods to nodes. Otherwise a pod could forge the source of the inner packet.
func (r *ruleset) overlayChain(subnets []netip.Prefix) *object {
	return r.table.chain("overlay", func(c *object) {
		for _, subnet := range subnets {
			f := familyOf(subnet.Addr())
			nodes := r.group("nodes"+f.suffix, f, func(addr netip.Addr, e *netpolicy.Endpoint) []string {
				if e.Node.IsValid() {
					return []string{addrKey(addr)}
				}
				return nil
			}, f.destination)
			c.rule(f.source.within(subnet), lookUp(c.use(nodes), f.destination), exprs{&expr.Counter{}}, drop)
			c.rule(f.source.within(subnet), routeType.masked(expr.CmpOpNeq, word(^uint32(unix.RTN_UNICAST))...), drop)
		}
	})
}

// update applies the changes of the model's touched addresses to the table.
func (r *ruleset) update() {
	for addr := range r.model.Touched() {
		if e := r.model.At(addr); e != nil && e.Link != "" {
			r.links[e.Link] = true
		}
	}
	r.reweigh()
	for addr := range r.model.Touched() {
		e := r.model.At(addr)
		if owner, ok := r.owners[addr]; ok && owner != ownerOf(e) {
			delete(r.owners, addr)
			if !r.model.IsLocal(addr) {
				r.staleRemote[addr] = true
			}
		}
		for set, g := range r.groups {
			r.updateMember(set, g, addr)
		}
		if e != nil && e.Link != "" {
			if _, ok := r.owners[addr]; !ok {
				r.owners[addr] = ownerOf(e)
				r.staleLocal[addr] = true
			}
			r.setPod(e.Link, e)
		}
	}
	for link := range r.links {
		if r.model.LocalPod(link) == nil {
			delete(r.links, link)
			r.setPod(link, nil)
		}
	}
	r.gate.update()
}

// ownerOf identifies the current owner of an address, so that update can detect when the address passes to another pod.
func ownerOf(e *netpolicy.Endpoint) types.UID {
	switch {
	case e == nil:
		return ""
	case e.Link != "" || e.Pod == nil:
		return types.UID(e.Link)
	}
	return e.Pod.UID
}

// setPod points a link at the chains of its pod's policies. e is nil if the pod is gone.
func (r *ruleset) setPod(link string, e *netpolicy.Endpoint) {
	r.gate.setClient(link, e)
	for d := range netpolicy.Directions {
		switch {
		case !e.Isolated(d):
			r.table.keep(r.pods[d], linkKey(link), false)
		case e.Pod != nil && r.loads[e.Pod.Namespace].excess != nil:
			r.table.put(r.pods[d], linkKey(link), r.podChain(d, nil))
		default:
			r.table.put(r.pods[d], linkKey(link), r.podChain(d, e.Policies[d]))
		}
	}
}

// podChain returns the chain that all pods with exactly these policies share. It drops whatever no policy accepts.
func (r *ruleset) podChain(d netpolicy.Direction, policies []*netpolicy.Policy) *object {
	policies = slices.SortedFunc(slices.Values(policies), func(a, b *netpolicy.Policy) int { return strings.Compare(a.ID, b.ID) })
	ids := make([]string, len(policies))
	for i, p := range policies {
		ids[i] = p.ID
	}
	return r.table.chain(fmt.Sprint(d, "_", netpolicy.Digest(ids)), func(c *object) {
		for _, p := range policies {
			c.rule(jump(c.use(r.policyChain(d, p))))
		}
		r.gate.deny(c, nil)
	})
}

// policyChain returns the chain that matches a policy's peers. Separate chains match the ports, so the number of rules
// grows with the sum of peers and ports instead of their product.
func (r *ruleset) policyChain(d netpolicy.Direction, p *netpolicy.Policy) *object {
	return r.table.chain(fmt.Sprint(d, "/", p.ID), func(c *object) {
		for i, rule := range p.Rules[d] {
			verdict := accept
			if rule.Ports != nil {
				verdict = jump(c.use(r.portsChain(ruleName(p, d, i), d, p, rule)))
			}
			if rule.AnyPeer {
				c.rule(verdict)
				continue
			}
			for _, f := range r.families {
				peer := [netpolicy.Directions]field{netpolicy.Ingress: f.source, netpolicy.Egress: f.destination}[d]
				selected := r.group("peers"+f.suffix+"_"+rule.PeersID, f, selectedPeers(rule), peer)
				c.rule(f.match(), lookUp(c.use(selected), peer), verdict)
				if blocks := r.table.intervals(f, rule.Blocks); blocks != nil {
					c.rule(f.match(), lookUp(c.use(blocks), peer), verdict)
				}
			}
		}
	})
}

func ruleName(p *netpolicy.Policy, d netpolicy.Direction, i int) string {
	return fmt.Sprint(d, "/", p.ID, "/", i)
}

// maxPortRules is the longest list of port ranges that becomes individual rules instead of a set. Sets are expensive: the
// kernel finds them in a linked list, so a transaction's time grows with the square of their number.
const maxPortRules = 4

func (r *ruleset) portsChain(name string, d netpolicy.Direction, p *netpolicy.Policy, rule *netpolicy.Rule) *object {
	return r.table.chain(name, func(c *object) {
		for i, all := range rule.Ports.Numbered {
			if len(all) > maxPortRules {
				c.rule(l4Protocol.is(netpolicy.Protocols[i]), lookUp(c.use(r.table.portIntervals(all)), serverPort), accept)
				continue
			}
			for _, one := range all {
				c.rule(l4Protocol.is(netpolicy.Protocols[i]), serverPort.between(portBytes(one.First), portBytes(one.Last)), accept)
			}
		}
		if len(rule.Ports.Named) == 0 {
			return
		}
		for _, f := range r.families {
			fields := []field{f.destination, l4Protocol, serverPort}
			named := r.group(name+"/named"+f.suffix, f, namedPorts(p, d, rule), fields...)
			c.rule(f.match(), lookUp(c.use(named), fields...), accept)
		}
	})
}

// group returns a set whose elements follow the endpoints. It fills the set when it creates it.
func (r *ruleset) group(name string, f *family, elements memberFunc, fields ...field) *object {
	set := r.table.set(name, fields...)
	if r.groups[set] == nil {
		r.groups[set] = &group{f, elements, map[netip.Addr][]string{}}
		for addr := range r.model.Addrs() {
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
	e := r.model.At(addr)
	if e == nil || familyOf(addr) != g.family {
		return
	}
	for _, element := range g.elements(addr, e) {
		r.table.keep(set, element, true)
		g.members[addr] = append(g.members[addr], element)
		if _, ok := r.owners[addr]; !ok && e.Link == "" {
			r.owners[addr] = ownerOf(e)
		}
	}
}

// selectedPeers returns a memberFunc for the peers that the rule selects and that its ipBlocks do not already cover.
func selectedPeers(r *netpolicy.Rule) memberFunc {
	return func(addr netip.Addr, e *netpolicy.Endpoint) []string {
		if !r.Blocks.Contains(addr) && r.Selects(e, true) {
			return []string{addrKey(addr)}
		}
		return nil
	}
}

// namedPorts returns a memberFunc that resolves a rule's named ports for each pod that can be the server.
func namedPorts(p *netpolicy.Policy, d netpolicy.Direction, r *netpolicy.Rule) memberFunc {
	return func(addr netip.Addr, e *netpolicy.Endpoint) (elements []string) {
		if d == netpolicy.Ingress && (e.Link == "" || !p.Selects(e)) {
			return nil
		}
		if d == netpolicy.Egress && !r.MatchesPeer(addr, e, false) {
			return nil
		}
		for _, port := range r.Ports.Named {
			for _, number := range port.Numbers(e) {
				elements = append(elements, destination{port.Protocol, netip.AddrPortFrom(addr, number)}.key())
			}
		}
		return elements
	}
}
