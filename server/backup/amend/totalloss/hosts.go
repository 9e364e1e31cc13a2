package totalloss

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/sites/ingress"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/transport/sitefeed"
)

// HostConflict is a host that a site with older objects would keep from a site in another namespace.
type HostConflict struct {
	Holder, Blocked ingress.Claim
	// Released says that the holder has lost the host, because the state shows that it had given it up.
	Released bool
}

// SeparateHosts finds the hosts that sites of different ages both have. The oldest site gets a host, so one that a point brings back
// would take it from the namespace that has taken it over since. saved is the state as it was saved, and merged has the points too.
// The changes are in the form that Amend returns.
//
// Two points do not tell whether a host has moved, or the later site was only waiting for it. So an Ingress loses a host only if the
// state is newer than its point, and shows the move.
func SeparateHosts(registry *kinds.Registry, saved, merged fsm.View, sources Sources) (map[fsm.Key][]byte, []HostConflict, error) {
	savedClaims, savedHolders := hostClaims(saved)
	wasSaved := func(claim ingress.Claim) bool {
		return slices.ContainsFunc(savedClaims, func(c ingress.Claim) bool { return c.Namespace == claim.Namespace && c.Host == claim.Host })
	}
	a := amendment{view: merged, changed: map[fsm.Key]fsm.Value{}}
	var conflicts []HostConflict
	claims, holders := hostClaims(merged)
	for _, blocked := range claims {
		holder := holders.Conflict(blocked.Namespace, blocked.Host)
		if holder == nil {
			continue
		}
		holderTaken := sources.objectsTaken(holder.Namespace)
		hadHost := wasSaved(blocked) && savedHolders.Conflict(blocked.Namespace, blocked.Host) == nil
		hasMoved := holderTaken.Before(sources.Saved) && hadHost && !wasSaved(*holder)
		if hasMoved || holderTaken.Before(sources.objectsTaken(blocked.Namespace)) {
			released := hasMoved && a.releaseHost(*holder)
			conflicts = append(conflicts, HostConflict{Holder: *holder, Blocked: blocked, Released: released})
		}
	}
	changes, err := a.encode(registry)
	return changes, slices.Compact(conflicts), err
}

// hostClaims returns all claims of Ingresses and Gateways, and those that win.
func hostClaims(view fsm.View) ([]ingress.Claim, ingress.Claims) {
	all := new(gateway.Reader).HostClaims(view)
	ingresses := sitefeed.Ingresses(view)
	holders := ingress.ClaimsOf(ingresses, all...)
	for _, in := range ingresses {
		for _, host := range ingress.Hosts(in) {
			all = append(all, ingress.Claim{Host: host, Kind: "Ingress", Namespace: in.Namespace, Name: in.Name})
		}
	}
	return all, holders
}

// releaseHost takes a host out of the rules and certificates of an Ingress. It returns false for a Gateway, whose hosts may come from
// the routes of other namespaces, and for a host that an annotation asks for.
func (a *amendment) releaseHost(claim ingress.Claim) bool {
	if claim.Kind != "Ingress" {
		return false
	}
	key := fsm.Key{Resource: ingress.Resource, Namespace: claim.Namespace, Name: claim.Name}
	current, isChanged := a.changed[key]
	if !isChanged {
		stored, _ := a.view.Get(key) // the claim comes from this view
		current = stored.Value
	}
	if current == nil {
		return true
	}
	next := current.(*networkingv1.Ingress).DeepCopy()
	next.Spec.Rules = slices.DeleteFunc(next.Spec.Rules, func(rule networkingv1.IngressRule) bool { return rule.Host == claim.Host })
	var certificates []networkingv1.IngressTLS
	for _, entry := range next.Spec.TLS {
		isForAllHosts := len(entry.Hosts) == 0
		entry.Hosts = slices.DeleteFunc(entry.Hosts, func(host string) bool { return host == claim.Host })
		if isForAllHosts || len(entry.Hosts) > 0 {
			certificates = append(certificates, entry)
		}
	}
	next.Spec.TLS = certificates
	switch {
	case len(next.Spec.Rules) == 0: // its default backend would get the requests for all unknown hosts
		a.remove(key)
	case slices.Contains(ingress.Hosts(next), claim.Host):
		return false
	default:
		a.changed[key] = next
	}
	return true
}
