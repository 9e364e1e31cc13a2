package nodelifecycle

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
)

const (
	// returnGrace is the time that lost nodes have to come back after a change of leader, or after all nodes were lost.
	returnGrace = 15 * time.Second
	// reportGrace is the time that an agent has from its return to gossip until it reports its Node ready.
	reportGrace = 30 * time.Second
	// networkGrace is the time without evictions after the leader has lost most agents at once, or was paused.
	networkGrace = 30 * time.Second
)

// Members is the leader's view of the agents. The detector of package nodehealth implements it.
type Members interface {
	// Agent reports whether the node's agent is alive, and since when it has been alive or lost.
	Agent(node string) (alive bool, since time.Time)
	// ImpairedAt returns when this server last could not judge nodes.
	ImpairedAt() time.Time
}

// outages holds evictions back while the fault may be the network's or the leader's, and while nodes come back.
type outages struct {
	members Members
	// anyReadySince is since when this leader has continuously seen at least one ready node. It is zero while no node is
	// ready.
	anyReadySince time.Time
	// observed is the revision at which the nodes were read last, so that the plans of one step read them once.
	observed uint64
}

// observe notes whether any node is ready. It is called after every change of a node.
func (o *outages) observe(v fsm.View, now time.Time) {
	if v.Revision() == o.observed {
		return
	}
	o.observed = v.Revision()
	if !anyNode(v, podrules.NodeReady) {
		o.anyReadySince = time.Time{}
	} else if o.anyReadySince.IsZero() {
		o.anyReadySince = now
	}
}

// holdUntil returns the time before which no pod is evicted for the health of the node.
func (o *outages) holdUntil(v fsm.View, node *corev1.Node, now time.Time) time.Time {
	o.observe(v, now)
	if o.anyReadySince.IsZero() {
		return now.Add(returnGrace) // poll, because this node's pods are not planned when another node returns
	}
	until := o.members.ImpairedAt().Add(networkGrace)
	alive, since := o.members.Agent(node.Name)
	if !since.After(o.anyReadySince) {
		until = later(until, o.anyReadySince.Add(returnGrace))
	}
	if alive && fence.Lost(node) {
		until = later(until, since.Add(reportGrace))
	}
	return until
}

// lostAt returns when this leader lost the node's agent. It is zero if the agent is alive, or was never seen.
func (o *outages) lostAt(node *corev1.Node) time.Time {
	if !fence.Lost(node) {
		return time.Time{}
	}
	alive, since := o.members.Agent(node.Name)
	if alive {
		return time.Time{}
	}
	return since
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func anyNode(v fsm.View, is func(*corev1.Node) bool) bool {
	for o := range v.List("nodes", "") {
		if is(o.Value.(*corev1.Node)) {
			return true
		}
	}
	return false
}
