package nodehealth

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/controllers"
)

// joinGrace is how long a node may be missing from gossip while its absence proves little, because the node or the leader
// is new or the leader was impaired.
const joinGrace = 10 * time.Second

// Members is the leader's view of the agents.
type Members interface {
	// Agent reports whether the node's agent is alive, and since when it has been alive or lost. The time is zero for an
	// agent that this leader has never seen.
	Agent(node string) (alive bool, since time.Time)
	// OnlyHeardSince returns since when a live agent has been reaching a server without answering gossip. It is zero for
	// all other agents.
	OnlyHeardSince(node string) time.Time
	// ImpairedAt returns when this server last could not judge nodes: it was paused, or lost most agents at once.
	ImpairedAt() time.Time
	// Changed is closed when an agent comes or goes.
	Changed() <-chan struct{}
}

// New returns the controller of a server that gossips on gossipPort and began to lead at elected.
func New(members Members, gossipPort uint16, elected time.Time) controllers.Controller {
	h := planner{members: members, gossipPort: gossipPort, elected: elected, reports: map[string]report{}, restarts: restarts{}}
	return controllers.Controller{
		Name: "node-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"nodes": controllers.Self,
			leases:  leaseHolder,
		},
		Wake: members.Changed,
		Plan: h.plan,
	}
}

type planner struct {
	members    Members
	gossipPort uint16
	elected    time.Time
	reports    map[string]report // by node
	restarts   restarts
}

// report is when a node became ready, by its agent's clock and by the leader's.
type report struct {
	stamped, seen time.Time
	// previous is the agent's time of the last report before this one.
	previous time.Time
}

// plan changes a Node's status or its taints. It never changes both, because they are two writes to one object.
func (h planner) plan(v fsm.View, key fsm.Key, now time.Time) (p controllers.Plan) {
	stored, ok := v.Get(key)
	if !ok {
		delete(h.reports, key.Name)
		delete(h.restarts, key.Name)
		return p
	}
	node := stored.Value.(*corev1.Node)
	alive, since := h.members.Agent(node.Name)
	reported := h.readySince(node, now)
	restartEnds := h.restarts.ends(node, now)
	if now.Before(restartEnds) {
		p.At(restartEnds)
	} else if !restartEnds.IsZero() {
		next := node.DeepCopy()
		delete(next.Annotations, fence.RestartAnnotation)
		p.Update("nodes", next)
		return p
	}

	graceEnds := later(restartEnds, h.graceEnds(v, node, since, reported))
	switch {
	case alive:
		statusChanged := h.reportGossip(&p, node, now)
		if statusChanged {
			return p
		}
		ensureLease(&p, v, node, now)
	case now.Before(graceEnds):
		p.At(graceEnds)
	case !fence.Lost(node):
		h.markLost(&p, node, reported.After(since), now)
		return p
	}
	syncTaints(&p, node, now)
	return p
}

// graceEnds returns until when a node that is missing from gossip is still treated as alive.
func (h planner) graceEnds(v fsm.View, node *corev1.Node, lostAt, reported time.Time) time.Time {
	var ends time.Time
	if lostAt.IsZero() { // the agent may still be on its way, or the node may be a virtual one
		joinDeadline := later(h.elected, node.CreationTimestamp.Time).Add(joinGrace)
		ends = later(joinDeadline, leaseEnds(v, node.Name))
	}
	// An agent that reports Ready after it was lost can evidently reach a server. Without a grace period, the agent and
	// the leader would overwrite each other as fast as they can.
	if reported.After(lostAt) {
		ends = later(ends, reported.Add(joinGrace))
	}
	return later(ends, h.members.ImpairedAt().Add(joinGrace))
}

// readySince returns when this leader saw the node become ready. It is zero for a node that is not ready, or has been
// ready all along. The condition's own time only identifies the report, because the agent's clock may be wrong. A report
// that is no newer than the one before comes from a restored backup, and says nothing about the agent.
func (h planner) readySince(node *corev1.Node, now time.Time) time.Time {
	last, known := h.reports[node.Name]
	r := report{previous: last.previous}
	if !last.stamped.IsZero() {
		r.previous = last.stamped
	}
	if c := podrules.NodeReadyCondition(node); c != nil && c.Status == corev1.ConditionTrue {
		r.stamped = c.LastTransitionTime.Time
		if last.stamped.Equal(r.stamped) {
			r = last
		} else if known && r.stamped.After(r.previous) {
			r.seen = now
		}
	}
	h.reports[node.Name] = r
	return r.seen
}

func aboutGossip(c corev1.NodeCondition) bool { return c.Type == nodenet.GossipUnavailable }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// reportGossip adds or removes the condition about gossip of a live node. It reports whether it has changed the node.
func (h planner) reportGossip(p *controllers.Plan, node *corev1.Node, now time.Time) bool {
	since := h.members.OnlyHeardSince(node.Name)
	reported := slices.ContainsFunc(node.Status.Conditions, aboutGossip)
	blocked := !since.IsZero()
	if blocked == reported {
		return false
	}
	if at := since.Add(joinGrace); now.Before(at) { // a busy machine answers again by then
		p.At(at)
		return false
	}
	next := node.DeepCopy()
	if reported {
		next.Status.Conditions = slices.DeleteFunc(next.Status.Conditions, aboutGossip)
	} else {
		next.Status.Conditions = append(next.Status.Conditions, h.gossipBlocked(node, metav1.NewTime(now.Truncate(time.Second))))
	}
	p.UpdateStatus("nodes", next)
	return true
}

func (h planner) gossipBlocked(node *corev1.Node, at metav1.Time) corev1.NodeCondition {
	c := corev1.NodeCondition{
		Type: nodenet.GossipUnavailable, Status: corev1.ConditionTrue, Reason: "GossipBlocked", LastTransitionTime: at, LastHeartbeatTime: at,
		Message: fmt.Sprintf("The agent can reach the API server, but gossip traffic does not get through. Open TCP and UDP port %d "+
			"between all machines. Also open port %d on machines that run both a server and an agent.", h.gossipPort, h.gossipPort+1),
	}
	if nodenet.IsOutside(node) {
		c.Reason = nodenet.NoTunnel
		c.Message = "The agent can reach a server, but has no tunnel to the leader. Give every server an address that this node can reach."
	}
	return c
}

// markLost sets Ready to Unknown. If the agent has reached the API since gossip missed it, a condition lists the ports.
func (h planner) markLost(p *controllers.Plan, node *corev1.Node, reachesAPI bool, now time.Time) {
	next := node.DeepCopy()
	at := metav1.NewTime(now.Truncate(time.Second))
	setUnknown(next, at)
	switch {
	case !reachesAPI: // the condition would claim otherwise
		next.Status.Conditions = slices.DeleteFunc(next.Status.Conditions, aboutGossip)
	case !slices.ContainsFunc(node.Status.Conditions, aboutGossip):
		next.Status.Conditions = append(next.Status.Conditions, h.gossipBlocked(node, at))
	}
	p.UpdateStatus("nodes", next)
	p.Report("nodes", node, corev1.EventTypeNormal, "NodeNotReady", "Node "+node.Name+" status is now: NodeNotReady")
}

func setUnknown(node *corev1.Node, at metav1.Time) {
	unknown := corev1.NodeCondition{
		Type: corev1.NodeReady, Status: corev1.ConditionUnknown, Reason: "NodeStatusUnknown",
		Message: "The node's agent does not answer.", LastTransitionTime: at, LastHeartbeatTime: at,
	}
	if c := podrules.NodeReadyCondition(node); c != nil {
		unknown.LastHeartbeatTime = c.LastHeartbeatTime
		*c = unknown
		return
	}
	node.Status.Conditions = append(node.Status.Conditions, unknown)
}
