package proxy

import (
	"slices"

	discoveryv1 "k8s.io/api/discovery/v1"
)

// hint classifies an endpoint's topology hint from this node's point of view.
type hint int

const (
	unhinted hint = iota
	forOthers
	forUs
)

// hints classifies an endpoint's node hint and its zone hint.
func hints(e *discoveryv1.Endpoint, ourNode, ourZone string) (node, zone hint) {
	if e.Hints == nil {
		return unhinted, unhinted
	}
	return hintOf(e.Hints.ForNodes, func(n discoveryv1.ForNode) bool { return n.Name == ourNode }),
		hintOf(e.Hints.ForZones, func(z discoveryv1.ForZone) bool { return z.Name == ourZone })
}

func hintOf[T any](names []T, ours func(T) bool) hint {
	switch {
	case len(names) == 0:
		return unhinted
	case slices.ContainsFunc(names, ours):
		return forUs
	}
	return forOthers
}

// nearest narrows the ready endpoints to those that are hinted for this node, or failing that for its zone. As in
// kube-proxy, a kind of hint applies only if every endpoint has one and at least one points here. Otherwise all endpoints
// are returned.
func nearest(all []candidate) []candidate {
	for _, of := range []func(candidate) hint{
		func(c candidate) hint { return c.node },
		func(c candidate) hint { return c.zone },
	} {
		if slices.ContainsFunc(all, func(c candidate) bool { return of(c) == unhinted }) {
			continue
		}
		if near := filter(all, func(c candidate) bool { return of(c) == forUs }); len(near) > 0 {
			return near
		}
	}
	return all
}

func filter(all []candidate, keep func(candidate) bool) []candidate {
	var some []candidate
	for _, c := range all {
		if keep(c) {
			some = append(some, c)
		}
	}
	return some
}
