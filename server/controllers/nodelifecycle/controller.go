package nodelifecycle

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// allNodes is the key of the plan that observes whether any node is ready.
var allNodes = fsm.Key{Resource: "nodes"}

const (
	// recheckInterval is how often a fenced pod is checked again, because other nodes may have lost a label or gone.
	recheckInterval = 30 * time.Second
	// copyInterval is how often a pod on a failed node rechecks whether the other copy of its volume is usable.
	copyInterval = time.Second
	// reportAfter is how long the witnesses may take before an Event says that they are missing.
	reportAfter = 10 * time.Second
)

// New returns the controller for one term. defaultSeconds is the toleration that admission gives replicas.
func New(term context.Context, members Members, confirm fence.Confirm, defaultSeconds int64) controllers.Controller {
	l := &lifecycle{losses: losses{term: term, confirm: confirm}, outages: outages{members: members}, defaultSeconds: defaultSeconds}
	return controllers.Controller{
		Name:  "node-lifecycle-controller",
		Begin: l.losses.forget,
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			"pods":  controllers.Self,
			"nodes": l.podsOn,
		},
		Plan: l.plan,
	}
}

// lifecycle remembers which nodes are lost.
type lifecycle struct {
	losses         losses
	outages        outages
	defaultSeconds int64
}

func (l *lifecycle) podsOn(v fsm.View, node *fsm.Object) []fsm.Key {
	l.losses.observe(node.Value.(*corev1.Node))
	keys := []fsm.Key{allNodes}
	for o := range v.ByIndex("pods", "node", node.Name) {
		keys = append(keys, o.Key)
	}
	return keys
}

func (l *lifecycle) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	if key == allNodes {
		l.outages.observe(v, now)
		return p
	}
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	pod := stored.Value.(*corev1.Pod)
	node, found := nodeOf(v, pod)
	if fence.Fenced(pod) {
		p.At(now.Add(recheckInterval))
	}
	switch {
	case !found: // pods of a missing node are left to garbage collection
	case fence.Fenced(pod) && !failover.IsReplaceable(v, pod):
		unfence(v, &p, pod)
	case fence.Lost(node) && podutil.Ready(pod):
		markNotReady(&p, pod, now) // a plan changes an object only once, so any eviction waits for the next plan
	case fence.Lost(node) && fence.Fenced(pod) && node.Annotations[fence.Annotation] != "":
		l.replace(v, &p, pod, node, now)
	default:
		l.evict(v, &p, pod, node, time.Time{}, now)
		if len(p.Changes) == 0 && podutil.Active(pod) {
			l.planMove(v, &p, pod, node, now)
		}
		if len(p.Changes) == 0 && podutil.Active(pod) { // after planMove, because a pod with a stand-in stays
			planShutdown(v, &p, pod, node)
		}
	}
	return p
}

func nodeOf(v fsm.View, pod *corev1.Pod) (*corev1.Node, bool) {
	o, ok := v.Get(fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
	if !ok {
		return nil, false
	}
	return o.Value.(*corev1.Node), true
}

// markNotReady takes the pod out of its Services. It is only for lost nodes: the agent of a node that is merely not ready
// keeps reporting its pods' status, and would overwrite the change.
func markNotReady(p *controllers.Plan, pod *corev1.Pod, now time.Time) {
	next := pod.DeepCopy()
	c := podutil.Condition(next, corev1.PodReady)
	c.Status = corev1.ConditionFalse
	c.Reason = "NodeNotReady"
	c.Message = "The pod's node is not ready"
	c.LastTransitionTime = metav1.NewTime(now.Truncate(time.Second))
	p.UpdateStatus("pods", next)
}

// evict deletes the pod if its toleration of the node's taints has expired, and otherwise schedules a plan for that time.
// Taints about the node's health evict no pod before notBefore.
func (l *lifecycle) evict(v fsm.View, p *controllers.Plan, pod *corev1.Pod, node *corev1.Node, notBefore, now time.Time) {
	if pod.DeletionTimestamp != nil || podrules.HasEnded(pod) {
		return
	}
	deadline, evicted := l.toleratedUntil(v, pod, node, notBefore, now)
	switch {
	case !evicted:
	case now.Before(deadline):
		p.At(deadline)
		if volumeutil.CanLeave(v, pod) != nil {
			p.At(now.Add(copyInterval))
		}
	case fence.Lost(node) && failover.LacksQuota(v, pod): // a terminating pod would keep its share for twice its grace period
		p.ForceDelete("pods", pod)
		p.Report("pods", pod, corev1.EventTypeNormal, "TaintManagerEviction",
			"Deleting pod from node "+node.Name+", because a ResourceQuota has no room for its stand-in")
	default:
		p.Delete("pods", disrupted(pod, now))
		p.Report("pods", pod, corev1.EventTypeNormal, "TaintManagerEviction", "Deleting pod from node "+node.Name)
	}
}

func (l *lifecycle) toleratedUntil(v fsm.View, pod *corev1.Pod, node *corev1.Node, notBefore, now time.Time) (time.Time, bool) {
	hold := func() time.Time { return later(notBefore, l.outages.holdUntil(v, node, now)) }
	return ToleratedUntil(v, pod, node, l.defaultSeconds, hold, l.outages.lostAt(node), now)
}

// disrupted returns a copy of the pod with the DisruptionTarget condition, so that a Job's podFailurePolicy can tell the
// eviction from a failure of the pod itself.
func disrupted(pod *corev1.Pod, now time.Time) *corev1.Pod {
	next := pod.DeepCopy()
	podutil.SetCondition(next, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
		Reason: "DeletionByTaintManager", Message: "Taint manager: deleting due to NoExecute taint",
		ObservedGeneration: pod.Generation, LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))})
	return next
}

// replace deletes a fenced pod, and so frees its name, once none of its processes can still be running. Until then the pod
// is left alone, because it keeps running if its node comes back. As long as the witnesses have not confirmed the loss,
// the pod is evicted like an unfenced pod.
func (l *lifecycle) replace(v fsm.View, p *controllers.Plan, pod *corev1.Pod, node *corev1.Node, now time.Time) {
	loss := l.losses.of(node, now)
	hold := l.outages.holdUntil(v, node, now)
	if loss.confirmed.IsZero() {
		p.At(loss.nextCheck(now))
		if at := later(loss.noticed.Add(reportAfter), hold); now.Before(at) {
			p.At(at)
		} else if !loss.reported {
			loss.reported = true
			p.Record("nodes", node, corev1.EventTypeWarning, "LossNotConfirmed", "StatefulSet pods on this node may still be running and are not "+
				"replaced, because too few other nodes are responding. If the machine is off, taint the node with "+corev1.TaintNodeOutOfService+":NoExecute")
		}
		l.evict(v, p, pod, node, loss.noticed.Add(fence.Term(pod)), now)
		return
	}

	dead := later(loss.confirmed.Add(fence.Dead(pod)), hold)
	if pod.DeletionTimestamp == nil && failover.CourseOf(v, pod, node) == failover.Wait { // its files survive if the node returns
		toleratedUntil, _ := l.toleratedUntil(v, pod, node, dead, now)
		dead = later(dead, toleratedUntil)
	}
	switch {
	case now.Before(dead):
		p.At(dead)
		l.evict(v, p, pod, node, dead, now)
	case pod.DeletionTimestamp == nil:
		// The node may return while this is written, and start the pod again. So only a later plan frees the name: it sees
		// the node still lost after the deletion has begun, and no agent starts a pod that is being deleted.
		p.Delete("pods", disrupted(pod, now))
		p.Report("pods", pod, corev1.EventTypeNormal, "TaintManagerEviction",
			"Deleting pod from node "+node.Name+", where it has already stopped running")
	case ptr.Deref(pod.DeletionGracePeriodSeconds, 0) > 0: // otherwise only finalizers hold the pod
		releaseVolumes(v, p, pod)
		p.ForceDelete("pods", pod)
	}
}

// unfence tells the agent and all later leaders that killing the pod would not help, because nothing could replace it.
func unfence(v fsm.View, p *controllers.Plan, pod *corev1.Pod) {
	isOtherNode := func(node *corev1.Node) bool { return node.Name != pod.Spec.NodeName }
	reason := "BoundToNode"
	if !failover.Replica(pod) {
		reason = "ForeignController"
	} else if !anyNode(v, isOtherNode) {
		reason = fence.OnlyNode
	}
	next := pod.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, fence.UnfencedAnnotation, reason)
	p.Update("pods", next)
}

// ToleratedUntil returns when the pod must leave its node. It reports false if the pod may stay forever.
// hold returns the time before which the node's health evicts no pod. lostAt is when the agent was lost, or else zero.
func ToleratedUntil(v fsm.View, pod *corev1.Pod, node *corev1.Node, defaultSeconds int64, hold func() time.Time,
	lostAt, now time.Time) (deadline time.Time, evicted bool) {
	for i := range node.Spec.Taints {
		taint := &node.Spec.Taints[i]
		if !evicts(taint, node) {
			continue
		}
		quick := failover.CourseOf(v, pod, node) == failover.Evict
		at, forever := tolerates(pod, taint, defaultSeconds, quick, addedAt(taint, lostAt, now))
		if failover.HealthTaint(taint.Key) {
			at = later(at, hold())
		}
		if !forever && (!evicted || at.Before(deadline)) {
			deadline = at
			evicted = true
		}
	}
	return deadline, evicted
}

// evicts reports whether the taint is a NoExecute taint that still holds. Package nodehealth is about to remove one that the
// node's Ready condition contradicts.
func evicts(taint *corev1.Taint, node *corev1.Node) bool {
	outdated := (failover.HealthTaint(taint.Key) && podrules.NodeReady(node)) ||
		(taint.Key == corev1.TaintNodeUnreachable && !fence.Lost(node))
	return taint.Effect == corev1.TaintEffectNoExecute && !outdated
}
