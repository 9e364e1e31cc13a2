//go:build linux

package networkpolicy

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/netpolicy"
)

// Admission cannot know which pods the selectors will match. So each node also counts the jumps and set members that the
// policies expand to, and converts them to the units of the limits with these factors.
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

// weigh counts the policies that select the local pods of one namespace. It builds no chain and no set. If the namespace
// exceeds a limit, the result's excess field says which.
func (r *ruleset) weigh(name string, pods []*netpolicy.Endpoint, before load) load {
	var terms, ranges, jumps, members int64
	policies := map[*netpolicy.Policy]bool{}
	combinations := map[uint64]bool{}
	for _, e := range pods {
		for d := range netpolicy.Directions {
			combination := uint64(d)
			for _, p := range e.Policies[d] {
				combination += maphash.Comparable(combinationSeed, p)
				if !policies[p] {
					policies[p] = true
					terms += p.Terms
					ranges += p.Ranges
				}
			}
			if !combinations[combination] { // pods with the same policies share a chain
				combinations[combination] = true
				jumps += int64(len(e.Policies[d]))
			}
		}
	}

	maxTerms, maxRanges := r.model.Limits(name)
	now := load{members: map[string]int{}}
	terms = max(terms, jumps/jumpsPerTerm)
	if terms > maxTerms {
		return load{excess: limits.PolicyTerms.Exceeded(name, terms, maxTerms)}
	}

	count := func(id string, of memberFunc) {
		if _, shared := now.members[id]; shared || members/membersPerRange > maxRanges {
			return
		}
		n, known := before.members[id]
		if !known {
			for addr := range r.model.Addrs() {
				n += len(of(addr, r.model.At(addr)))
			}
		}
		now.members[id] = n
		members += int64(n)
	}
	for p := range policies {
		for d := range netpolicy.Directions {
			for i, rule := range p.Rules[d] {
				if !rule.AnyPeer {
					count(rule.PeersID, selectedPeers(rule))
				}
				if rule.Ports != nil && len(rule.Ports.Named) > 0 {
					count(ruleName(p, d, i), namedPorts(p, d, rule))
				}
			}
		}
	}
	ranges = max(ranges, members/membersPerRange)
	if ranges > maxRanges {
		now.excess = limits.PolicyRanges.Exceeded(name, ranges, maxRanges)
	}
	return now
}

// reweigh weighs the namespaces whose local pods have changed. If a namespace has crossed a limit, it touches all these pods.
func (r *ruleset) reweigh() {
	local := map[string][]*netpolicy.Endpoint{}
	changed := map[string]bool{}
	for link := range r.links {
		if e := r.model.LocalPod(link); e != nil && e.Pod != nil {
			name := e.Pod.Namespace
			local[name] = append(local[name], e)
			changed[name] = changed[name] || slices.ContainsFunc(e.Addrs, func(a netip.Addr) bool { return r.model.Touched()[a] })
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
				r.model.Touch(e)
			}
		}
	}
}

// excess returns an error for each namespace whose policies were left out of the table, or nil.
func (r *ruleset) excess() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(r.loads)) {
		// excess was recorded when the namespace's policies exceeded a limit.
		if err := r.loads[name].excess; err != nil {
			errs = append(errs, fmt.Errorf("isolated pods are cut off, because their NetworkPolicies have %w", err))
		}
	}
	return errors.Join(errs...)
}
