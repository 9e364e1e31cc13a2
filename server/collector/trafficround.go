package collector

import (
	"context"
	"net/netip"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/nodes/nodesupport"
	"github.com/holt-project/holt/internal/contract/workloads/autoscale"
	"github.com/holt-project/holt/internal/podrules"
)

// Endpoint is what the proxies of all nodes have sent to one address.
type Endpoint struct {
	// Traffic counts the requests that have ended since the subscriber's previous round. It has no Target and no Latency.
	Traffic nodestats.Traffic
	// Waiting counts the requests that have no head of a response yet. Hanging counts those that have waited for more than HangTime.
	Waiting, Hanging uint64
	Open             nodestats.Open
}

// HangTime is how long a request may wait for its response before it counts as hanging.
const HangTime = 10 * time.Second

// TrafficRound is what has happened to the requests in one namespace since the subscriber's previous round. A subscriber's first
// round only describes the present, so it has no finished requests.
type TrafficRound struct {
	Time time.Time
	// Endpoints has the key at which proxies dial a pod. See Addresses.
	Endpoints map[netip.Addr]Endpoint
	// Silent names the ready nodes that did not answer. Their requests are in a later round.
	Silent []string
}

// MayLackClients reports whether Open may be too low, because a node has not answered or is too old to count its clients.
func (r TrafficRound) MayLackClients(view fsm.View) bool {
	for o := range view.List(nodes, "") {
		node := o.Value.(*corev1.Node)
		if podrules.NodeReady(node) && nodesupport.Lacks(node, autoscale.SupportAnnotation) {
			return true
		}
	}
	return len(r.Silent) > 0
}

// TrafficSource is the part of a Collector that a trial needs.
type TrafficSource interface {
	// FollowTraffic calls deliver with one round at a time until ctx is canceled, and returns after the last call. The first
	// round begins at once. Later ones come at the given interval, or less often in a large cluster.
	FollowTraffic(ctx context.Context, namespace string, interval time.Duration, deliver func(TrafficRound))
	// Check has one ready node send Holt's own requests. It fails if no node can do that in time.
	Check(ctx context.Context, check nodestats.Check) ([]nodestats.CheckResult, error)
}
