package sleepwake

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/podmove"
)

const (
	// answerPoll is how often a plan looks for the nodes' answers.
	answerPoll = 50 * time.Millisecond
	// confirmTimeout is how long the nodes have to apply the mark.
	confirmTimeout = 10 * time.Second
	// silentRetry is the longest pause before a node that did not answer is asked again.
	silentRetry = 10 * time.Second
)

// idleCheck is a time that holds only for the idle time with which it was computed.
type idleCheck struct {
	at    time.Time
	after time.Duration
}

// sleepIfIdle asks the nodes whenever the app may have been idle for long enough, and begins the sleep if it has.
func (s *step) sleepIfIdle(after time.Duration) {
	steadySince, isSteady := s.steadySince()
	if !isSteady {
		// The workload's status will change, unless it has missed a pod that was unready for only a moment.
		if hasRolledOut(s.app.Value) {
			s.plan.At(s.now.Add(after))
		}
		return
	}
	due := steadySince.Add(after)
	if last := s.checkAt[s.app.Key]; last.after == after && last.at.After(due) {
		due = last.at
	}
	if s.now.Before(due) {
		s.plan.At(due)
		return
	}
	use, hasAnswer := s.use()
	if !hasAnswer {
		return
	}
	if !use.isIdleFor(after) {
		s.stayAwake(use, after)
		return
	}
	if risk := s.riskOfNotWaking(); risk != "" {
		s.stayAwakeBecause(risk, after)
		return
	}
	s.enter(appsleep.FallingAsleep, "")
}

// riskOfNotWaking returns the reason why the app's running pods might not be replaced, or "" if there is none.
func (s *step) riskOfNotWaking() string {
	for _, pod := range podmove.Replicas(s.app.Pods(s.view)) {
		stored, exists := s.view.Get(fsm.Key{Resource: "nodes", Name: pod.Spec.NodeName})
		if !exists {
			continue
		}
		node := stored.Value.(*corev1.Node)
		if node.Spec.Unschedulable || nodeselector.Untolerated(node, pod) != nil {
			return "node " + node.Name + " was cordoned or tainted, so a pod could not have started there again"
		}
	}
	if !s.nextPodCouldStart(s.view, s.app.Object) {
		// The cause may be about a Secret that the reader of the status is not allowed to see, so only holt why shows it.
		return "its next pod could not have started"
	}
	return ""
}

// confirm stops the pods once all nodes hold the app's new clients, and have no others.
func (s *step) confirm(after time.Duration) {
	if _, isSteady := s.steadySince(); !isSteady {
		s.enter(appsleep.Awake, "")
		return
	}
	use, hasAnswer := s.use()
	switch {
	case !hasAnswer:
	case !use.isIdleFor(after):
		s.stayAwake(use, after)
	case use.isHeld:
		s.stopPods(after)
	case s.now.Sub(s.app.Status.Since) > confirmTimeout:
		s.postpone(silentRetry, after)
		s.enter(appsleep.Awake, "a node has not confirmed that it would hold new clients")
	default:
		s.plan.At(s.now.Add(answerPoll))
	}
}

// stopPods looks for risks once more, because the nodes may have taken seconds to confirm.
func (s *step) stopPods(after time.Duration) {
	if risk := s.riskOfNotWaking(); risk != "" {
		s.stayAwakeBecause(risk, after)
		return
	}
	s.enter(appsleep.Asleep, "")
	s.plan.Report(s.app.Resource, s.app.Value, corev1.EventTypeNormal, "FellAsleep", "Stopping the pods after "+
		s.app.Value.GetAnnotations()[appsleep.Annotation]+" without connections")
}

func (s *step) stayAwake(use usage, after time.Duration) {
	switch {
	case use.silentNode != "":
		s.postpone(min(after, silentRetry), after)
		s.enter(appsleep.Awake, "node "+use.silentNode+" did not report its connections")
	case use.busyService != "":
		s.stayAwakeBecause("a connection to service/"+use.busyService+" was open", after)
	case use.busyPod != "":
		s.stayAwakeBecause("a connection to pod/"+use.busyPod+" was open", after)
	case use.refusingService != "":
		s.stayAwakeBecause("its pods refused the last client of service/"+use.refusingService, after)
	default:
		s.postpone(after-use.idle, after)
		s.enter(appsleep.Awake, "")
	}
}

// stayAwakeBecause records the reason, and waits for a whole idle time before the next check.
func (s *step) stayAwakeBecause(reason string, after time.Duration) {
	s.postpone(after, after)
	s.enter(appsleep.Awake, reason)
}

func (s *step) postpone(delay, after time.Duration) {
	at := s.now.Add(delay)
	s.checkAt[s.app.Key] = idleCheck{at, after}
	s.plan.At(at)
}

// steadySince reports whether the app has finished its rollout and all its pods are ready, and since when. An app in trouble stays
// awake, so that the trouble stays visible.
func (s *step) steadySince() (since time.Time, isSteady bool) {
	if s.app.HasChanged || !hasRolledOut(s.app.Value) {
		return since, false
	}
	if !s.app.Status.Phase.HoldsClients() {
		since = s.app.Status.Since
	}
	for _, pod := range podmove.Replicas(s.app.Pods(s.view)) {
		readyAt, isReady := podutil.AvailableAt(pod, 0)
		if !isReady {
			return since, false
		}
		if readyAt.After(since) && !readyAt.After(s.now) { // the node's clock may be ahead
			since = readyAt
		}
	}
	return since, true
}

func hasRolledOut(workload fsm.Value) bool {
	switch w := workload.(type) {
	case *appsv1.Deployment:
		// A rejection is a lasting state, so the Deployment may sleep with its old version.
		isUpdated := w.Status.UpdatedReplicas == *w.Spec.Replicas || guard.HasRejected(w)
		return isUpdated && w.Status.Replicas == *w.Spec.Replicas && w.Status.AvailableReplicas == *w.Spec.Replicas
	case *appsv1.StatefulSet:
		partition := ptr.Deref(ptr.Deref(w.Spec.UpdateStrategy.RollingUpdate, appsv1.RollingUpdateStatefulSetStrategy{}).Partition, 0)
		isUpdated := w.Status.UpdatedReplicas+partition >= *w.Spec.Replicas
		return isUpdated && w.Status.Replicas == *w.Spec.Replicas && w.Status.AvailableReplicas == *w.Spec.Replicas
	}
	return false
}
