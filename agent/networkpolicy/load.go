//go:build linux

package networkpolicy

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/contract/limits"
)

// Admission cannot know which pods the selectors match. So a node also counts what the policies become, and converts it.
const (
	jumpsPerTerm    = 4 // from the pods' chains to the policies' chains
	membersPerRange = 3 // of the sets that follow endpoints
)

// load is the share of one namespace's policies in the node's table.
type load struct {
	pods    int
	members map[string]int // the size of each set when it was first counted
	// excess is set while the share exceeds a limit. The table then allows nothing for the namespace's isolated pods.
	excess error
}

var combinationSeed = maphash.MakeSeed()

// weigh counts the policies that select the local pods of one namespace. It builds no chain and no set.
func (r *ruleset) weigh(name string, pods []*endpoint, before load) load {
	var terms, ranges, jumps, members int64
	policies := map[*policy]bool{}
	combinations := map[uint64]bool{}
	for _, e := range pods {
		for d := range directions {
			combination := uint64(d)
			for _, p := range e.policies[d] {
				combination += maphash.Comparable(combinationSeed, p)
				if !policies[p] {
					policies[p] = true
					terms = terms + p.terms
					ranges = ranges + p.ranges
				}
			}
			if !combinations[combination] { // pods with the same policies share a chain
				combinations[combination] = true
				jumps = jumps + int64(len(e.policies[d]))
			}
		}
	}
	ns := r.model.namespaces[name]
	now := load{members: map[string]int{}}
	terms = max(terms, jumps/jumpsPerTerm)
	if terms > ns.mostTerms {
		return load{excess: limits.PolicyTerms.Exceeded(name, terms, ns.mostTerms)}
	}
	count := func(id string, of memberFunc) {
		if _, shared := now.members[id]; shared || members/membersPerRange > ns.mostRanges {
			return
		}
		n, known := before.members[id]
		if !known {
			for addr := range r.model.claims {
				n += len(of(addr, r.model.at(addr)))
			}
		}
		now.members[id], members = n, members+int64(n)
	}
	for p := range policies {
		for d := range directions {
			for i, rule := range p.rules[d] {
				if !rule.anyPeer {
					count(rule.peersID, rule.selectedPeers)
				}
				if rule.ports != nil && len(rule.ports.named) > 0 {
					count(p.ruleName(d, i), p.namedPorts(d, rule))
				}
			}
		}
	}
	ranges = max(ranges, members/membersPerRange)
	if ranges > ns.mostRanges {
		now.excess = limits.PolicyRanges.Exceeded(name, ranges, ns.mostRanges)
	}
	return now
}

// reweigh weighs the namespaces whose local pods have changed. If a namespace has crossed a limit, it touches all these pods.
func (r *ruleset) reweigh() {
	local := map[string][]*endpoint{}
	changed := map[string]bool{}
	for link := range r.links {
		if e := r.model.endpoints[key{fromLease, link}]; e != nil && e.pod != nil {
			name := e.pod.Namespace
			local[name] = append(local[name], e)
			changed[name] = changed[name] || slices.ContainsFunc(e.addrs, func(a netip.Addr) bool { return r.model.touched[a] })
		}
	}
	maps.DeleteFunc(r.loads, func(name string, _ load) bool { return local[name] == nil })
	for name, pods := range local {
		before := r.loads[name]
		if !changed[name] && len(pods) == before.pods {
			continue
		}
		now := r.weigh(name, pods, before)
		now.pods = len(pods)
		r.loads[name] = now
		if (now.excess == nil) != (before.excess == nil) {
			for _, e := range pods {
				r.model.touch(e)
			}
		}
	}
}

// excess names the namespaces whose policies the table lacks, or returns nil.
func (r *ruleset) excess() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(r.loads)) {
		if err := r.loads[name].excess; err != nil {
			errs = append(errs, fmt.Errorf("isolated pods are cut off, because their NetworkPolicies have %w", err))
		}
	}
	return errors.Join(errs...)
}
