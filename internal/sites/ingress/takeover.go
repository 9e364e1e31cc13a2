package ingress

import (
	"fmt"
	"maps"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
)

// Contests reports whether the hosts of an Ingress overlap those of an Ingress of another namespace.
func Contests(in *networkingv1.Ingress, all []*networkingv1.Ingress) bool {
	own := map[string]bool{}
	coveringWildcards := map[string]bool{}
	for _, host := range Hosts(in) {
		own[host] = true
		coveringWildcards[wildcardOf(host)] = true
	}
	overlaps := func(host string) bool { return own[host] || own[wildcardOf(host)] || coveringWildcards[host] }
	return slices.ContainsFunc(all, func(other *networkingv1.Ingress) bool {
		return other.Namespace != in.Namespace && slices.ContainsFunc(Hosts(other), overlaps)
	})
}

// RequestedClaims returns all claims of the Ingresses, valid or not.
func RequestedClaims(ingresses []*networkingv1.Ingress) (all []Claim) {
	for _, in := range ingresses {
		for _, c := range appendClaims(nil, in) {
			all = append(all, *c)
		}
	}
	return all
}

// claimKey is a claim without its object and its age.
type claimKey struct {
	host, namespace string
	anyDepth        bool
}

func (c *Claim) key() claimKey { return claimKey{c.Host, c.Namespace, c.AnyDepth} }

// CheckTakeover returns an error if a write in the namespace writer adds a claim that outranks a valid claim of another
// namespace. before and after contain all claims, valid or not. Sharing the host does not make the new claim acceptable,
// because the next write could stop sharing it.
func CheckTakeover(writer string, before, after []Claim) error {
	held := settle(nil, before)
	gained := Claims{}
	oldestBefore := oldestOf(before)
	oldestAfter := oldestOf(after)
	for host, c := range settle(nil, after) {
		if old := oldestBefore[c.key()]; old == nil || c.Since.Before(old.Since) {
			unshared := *c
			unshared.Shared = ""
			gained[host] = &unshared
		}
	}
	takes := func(c, holder *Claim) bool {
		return c != nil && holder != nil && holder.Namespace != writer && oldestAfter[holder.key()] != nil && compareClaims(c, holder) < 0
	}
	const format = "this change would take over the host %s from the %s: choose another host"
	for _, host := range slices.Sorted(maps.Keys(gained)) {
		if holder := held.Conflict(gained[host].Namespace, host); takes(gained[host], holder) {
			return fmt.Errorf(format, host, holder)
		}
	}
	for _, host := range slices.Sorted(maps.Keys(held)) {
		if holder := held[host]; takes(gained.Conflict(holder.Namespace, host), holder) {
			return fmt.Errorf(format, host, holder)
		}
	}
	return nil
}

func oldestOf(claims []Claim) map[claimKey]*Claim {
	oldest := make(map[claimKey]*Claim, len(claims))
	for _, c := range claims {
		if first := oldest[c.key()]; first == nil || c.Since.Before(first.Since) {
			oldest[c.key()] = &c
		}
	}
	return oldest
}
