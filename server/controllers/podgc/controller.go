package podgc

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	pods  = "pods"
	nodes = "nodes"
	// Threshold is how many finished pods the cluster keeps by default, as in Kubernetes.
	Threshold = 12500
	// countInterval is how often the finished pods are counted.
	countInterval = 20 * time.Second
	// quarantine is how long a new pod waits for the Node in its spec.nodeName to appear, as in Kubernetes.
	quarantine = 40 * time.Second
)

// finishedPodsKey is the key of the plan that trims finished pods. It is triggered by namespaces, because some always
// exist and they rarely change, so the initial sweep is sure to run it.
var finishedPodsKey = fsm.Key{Resource: pods}

// New returns the controller. It keeps at most threshold finished pods, or all of them if threshold is zero.
func New(threshold int) controllers.Controller {
	gone := goneNodes{}
	return controllers.Controller{
		Name:  "pod-garbage-collector",
		Begin: func() { clear(gone) },
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			pods: controllers.Self,
			nodes: func(v fsm.View, node *fsm.Object) []fsm.Key {
				delete(gone, node.Name) // the name may have been in use again
				return podsOn(v, node)
			},
			"namespaces": func(fsm.View, *fsm.Object) []fsm.Key { return []fsm.Key{finishedPodsKey} },
		},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
			var p controllers.Plan
			if key == finishedPodsKey {
				trim(v, &p, threshold)
				p.At(now.Add(countInterval))
			} else if o, ok := v.Get(key); ok {
				collect(v, &p, o.Value.(*corev1.Pod), gone, now)
			}
			return p
		},
	}
}

// goneNodes has the time at which this leader first missed a Node. The Node's agent gets no permit from then on.
type goneNodes map[string]time.Time

func (g goneNodes) since(name string, now time.Time) time.Time {
	if _, known := g[name]; !known {
		g[name] = now
	}
	return g[name]
}

func podsOn(v fsm.View, node *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for o := range v.ByIndex(pods, kinds.ByNode, node.Name) {
		keys = append(keys, o.Key)
	}
	return keys
}

// collect deletes a pod that no agent will delete. An unfinished pod is first marked as Failed, and a later plan deletes
// it.
func collect(v fsm.View, p *controllers.Plan, pod *corev1.Pod, gone goneNodes, now time.Time) {
	node, nodeExists := v.Get(fsm.Key{Resource: nodes, Name: pod.Spec.NodeName})
	orphaned := pod.Spec.NodeName != "" && !nodeExists
	if ends := pod.CreationTimestamp.Add(quarantine); orphaned && untouched(pod) && now.Before(ends) {
		p.At(ends)
		return
	}
	if orphaned && fence.Exclusive(pod) {
		if dead := gone.since(pod.Spec.NodeName, now).Add(fence.Dead(pod)); now.Before(dead) { // the machine may still be running it
			p.At(dead)
			return
		}
	}
	switch {
	case forced(pod) && podrules.HasEnded(pod): // only its finalizers keep it
	case orphaned && !podrules.HasEnded(pod):
		markFailed(p, pod, &corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
			Reason: "DeletionByPodGC", Message: "PodGC: node no longer exists", ObservedGeneration: pod.Generation,
			LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))})
	case orphaned:
		p.ForceDelete(pods, pod)
		p.Report(pods, pod, corev1.EventTypeNormal, "DeletingOrphanedPod",
			"The node "+pod.Spec.NodeName+" no longer exists")
	case pod.DeletionTimestamp == nil: // not being deleted
	case nodeExists && !outOfService(node.Value.(*corev1.Node)): // its agent will finish the deletion
	case !podrules.HasEnded(pod):
		markFailed(p, pod, nil)
	default:
		p.ForceDelete(pods, pod)
	}
}

// untouched reports whether the pod is as it was created: not bound by a scheduler, not started, and not deleted.
func untouched(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodPending && len(pod.Status.Conditions) == 0 && pod.DeletionTimestamp == nil
}

// forced reports whether the pod waits for nothing but its finalizers.
func forced(pod *corev1.Pod) bool {
	return podutil.Forced(pod) && len(pod.Finalizers) > 0
}

func markFailed(p *controllers.Plan, pod *corev1.Pod, why *corev1.PodCondition) {
	pod = pod.DeepCopy()
	pod.Status.Phase = corev1.PodFailed
	pod.Status.ObservedGeneration = pod.Generation
	if why != nil {
		if c := podutil.Condition(pod, why.Type); c != nil {
			*c = *why
		} else {
			pod.Status.Conditions = append(pod.Status.Conditions, *why)
		}
	}
	p.UpdateStatus(pods, pod)
}

// outOfService reports whether the node is not ready and has the taint by which an operator vouches that it runs nothing.
func outOfService(n *corev1.Node) bool {
	return !podrules.NodeReady(n) && slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == corev1.TaintNodeOutOfService
	})
}

// trim deletes the finished pods beyond threshold from the namespaces that have the most, so that one namespace does not push
// out the pods of the others. Evicted pods go first, and then the oldest.
func trim(v fsm.View, p *controllers.Plan, threshold int) {
	if threshold <= 0 {
		return
	}
	var finished []*corev1.Pod
	for o := range v.List(pods, "") {
		if pod := o.Value.(*corev1.Pod); podrules.HasEnded(pod) && !forced(pod) {
			finished = append(finished, pod)
		}
	}
	if len(finished) <= threshold {
		return
	}
	slices.SortStableFunc(finished, func(a, b *corev1.Pod) int {
		switch {
		case evicted(a) && !evicted(b):
			return -1
		case evicted(b) && !evicted(a):
			return 1
		}
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})

	// A pod's rank is its position in its namespace, counted from the pod that is kept longest. High ranks are deleted first.
	rank := make(map[*corev1.Pod]int, len(finished))
	counts := map[string]int{}
	for _, pod := range slices.Backward(finished) {
		counts[pod.Namespace]++
		rank[pod] = counts[pod.Namespace]
	}
	slices.SortStableFunc(finished, func(a, b *corev1.Pod) int { return rank[b] - rank[a] })
	for _, pod := range finished[:len(finished)-threshold] {
		p.ForceDelete(pods, pod)
	}
}

func evicted(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed && pod.Status.Reason == "Evicted"
}
