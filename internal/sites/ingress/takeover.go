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
	above := map[string]bool{}
	for _, host := range Hosts(in) {
		own[host], above[wildcardOf(host)] = true, true
	}
	overlaps := func(host string) bool { return own[host] || own[wildcardOf(host)] || above[host] }
	return slices.ContainsFunc(all, func(other *networkingv1.Ingress) bool {
		return other.Namespace != in.Namespace && slices.ContainsFunc(Hosts(other), overlaps)
	})
}

// Wishes returns all claims of the Ingresses, valid or not.
func Wishes(ingresses []*networkingv1.Ingress) (all []Claim) {
	for _, in := range ingresses {
		for _, c := range appendClaims(nil, in) {
			all = append(all, *c)
		}
	}
	return all
}

// wish is a claim without its object and its age.
type wish struct {
	host, namespace string
	anyDepth        bool
}

func (c *Claim) wish() wish { return wish{c.Host, c.Namespace, c.AnyDepth} }

// CheckTakeover returns an error if a write in a namespace adds a claim that goes before a valid claim of another namespace.
// The lists have all claims, valid or not. It does not help that the new claim shares its hosts: the next write could end that.
func CheckTakeover(writer string, before, after []Claim) error {
	held := settle(nil, before)
	gained := Claims{}
	had := oldestOf(before)
	kept := oldestOf(after)
	for host, c := range settle(nil, after) {
		if old := had[c.wish()]; old == nil || c.Since.Before(old.Since) {
			unshared := *c
			unshared.Shared = ""
			gained[host] = &unshared
		}
	}
	takes := func(c, holder *Claim) bool {
		return c != nil && holder != nil && holder.Namespace != writer && kept[holder.wish()] != nil && compareClaims(c, holder) < 0
	}
	const format = "it would take the host %s from the %s: choose another host"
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

func oldestOf(claims []Claim) map[wish]*Claim {
	oldest := make(map[wish]*Claim, len(claims))
	for _, c := range claims {
		if first := oldest[c.wish()]; first == nil || c.Since.Before(first.Since) {
			oldest[c.wish()] = &c
		}
	}
	return oldest
}
