package rebalance

import (
	"fmt"
	"slices"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/podmove"
)

// maxTries bounds the number of unevenly spread Deployments that one scan examines, because each costs a pass over all nodes.
const maxTries = 100

// arrival is a node that has recently become Ready, and has been stable since.
type arrival struct {
	node string
	at   time.Time
}

// stableSince returns when the node became Ready, and whether it has been Ready for long enough and is schedulable.
func stableSince(node *corev1.Node, now time.Time) (since time.Time, stable bool) {
	if node == nil || node.Spec.Unschedulable || node.DeletionTimestamp != nil {
		return time.Time{}, false
	}
	for _, c := range node.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue {
			return c.LastTransitionTime.Time, now.Sub(c.LastTransitionTime.Time) >= stableAfter
		}
	}
	return time.Time{}, false
}

// recentArrivals returns the nodes to which pods may move, the latest first.
func recentArrivals(v fsm.View, now time.Time) (all []arrival) {
	for o := range v.List("nodes", "") {
		since, stable := stableSince(o.Value.(*corev1.Node), now)
		if stable && now.Sub(since) < stableAfter+window {
			all = append(all, arrival{o.Name, since})
		}
	}
	slices.SortStableFunc(all, func(a, b arrival) int { return b.at.Compare(a.at) })
	return all
}

// scan looks for one pod to move, and annotates it.
func (r *rebalancer) scan(p *controllers.Plan, v fsm.View, now time.Time) {
	arrivals := recentArrivals(v, now)
	if len(arrivals) == 0 {
		return
	}
	predictor := sync.OnceValue(func() func(*corev1.Pod) string { return r.predictor(v) })
	tries := 0
	for _, o := range r.deploymentsInTurn(v) {
		w := steadyWorkload(v, o.Value.(*appsv1.Deployment), now)
		if w == nil {
			continue
		}
		pod, targets := w.candidate(v, arrivals)
		if pod == nil {
			continue
		}
		r.lastTried = o.Key
		mayMove := !hasPodAddresses(v, w.deployment) && !isAutoscaling(v, w.deployment) && budgetsAllow(v, pod)
		if mayMove && slices.Contains(targets, predictor()(pod)) {
			w.startMove(p, pod, now)
			return
		}
		tries++
		if tries == maxTries {
			return
		}
	}
}

// deploymentsInTurn returns all Deployments, starting after the one that was tried last.
func (r *rebalancer) deploymentsInTurn(v fsm.View) []*fsm.Object {
	all := slices.Collect(v.List(deployments, ""))
	next := slices.IndexFunc(all, func(o *fsm.Object) bool { return o.Key == r.lastTried }) + 1
	return slices.Concat(all[next:], all[:next])
}

// steadyWorkload returns nil unless the Deployment allows moves and has none, and all its replicas are up to date and
// available.
func steadyWorkload(v fsm.View, d *appsv1.Deployment, now time.Time) *workload {
	if *d.Spec.Replicas < 2 || !allowsMoves(d) {
		return nil
	}
	rs := onlyReplicaSet(v, d)
	if rs == nil {
		return nil
	}
	pods := owners.Pods(v, rs)
	w := &workload{deployment: d, replicaSet: rs, replicas: podmove.Replicas(pods)}
	hasMove := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return podutil.Active(pod) && podmove.IsMoving(pod) })
	if hasMove || !w.allAvailable(now) {
		return nil
	}
	return w
}

// candidate returns a pod on the most crowded node, and the arrivals to which moving it would spread the replicas better. It
// returns nil if no pod should move.
func (w *workload) candidate(v fsm.View, arrivals []arrival) (chosen *corev1.Pod, targets []string) {
	counts := countByNode(w.replicas)
	for _, pod := range w.replicas {
		count := counts[pod.Spec.NodeName]
		if !evensOut(count, 0) || !pod.CreationTimestamp.Time.Before(arrivals[0].at) || !failover.MovesUnnoticed(v, pod) {
			continue
		}
		if chosen == nil || count > counts[chosen.Spec.NodeName] {
			chosen = pod
		}
	}
	if chosen == nil {
		return nil, nil
	}
	lastFailure := w.lastFailure()
	for _, a := range arrivals {
		isNewer := a.at.After(chosen.CreationTimestamp.Time) && a.at.After(lastFailure)
		if isNewer && evensOut(counts[chosen.Spec.NodeName], counts[a.node]) {
			targets = append(targets, a.node)
		}
	}
	if len(targets) == 0 {
		return nil, nil
	}
	return chosen, targets
}

// lastFailure returns the start of the latest move whose old pod is still there, or the zero time.
func (w *workload) lastFailure() (last time.Time) {
	for _, pod := range w.replicas {
		started, err := time.Parse(time.RFC3339, pod.Annotations[startedAnnotation])
		if err == nil && started.After(last) {
			last = started
		}
	}
	return last
}

// budgetsAllow reports whether the pod could be evicted now. Its stand-in does not count for a budget.
func budgetsAllow(v fsm.View, pod *corev1.Pod) bool {
	isExhausted := func(o *fsm.Object) bool { return pdb.Allowed(o.Value.(*policyv1.PodDisruptionBudget)) == 0 }
	return !slices.ContainsFunc(pdb.Of(v, pod), isExhausted)
}

func (w *workload) startMove(p *controllers.Plan, pod *corev1.Pod, now time.Time) {
	original := podmove.Start(pod, podmove.Rebalancing, now)
	original.Annotations[startedAnnotation] = now.UTC().Format(time.RFC3339)
	p.Update("pods", original)
	p.Report(deployments, w.deployment, corev1.EventTypeNormal, reasonStarted,
		fmt.Sprintf("Starting a pod to replace pod %s, because node %s has more than its share of the replicas", pod.Name, pod.Spec.NodeName))
}
