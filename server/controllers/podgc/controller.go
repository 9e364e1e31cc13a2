package podgc

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
)

const (
	pods  = "pods"
	nodes = "nodes"
	// Threshold is how many ended pods the cluster keeps by default, as in Kubernetes.
	Threshold = 12500
	// look is how often they are counted.
	look = 20 * time.Second
	// quarantine is how long a new pod waits for the Node that its author has named, as in Kubernetes.
	quarantine = 40 * time.Second
)

// everything is the key whose plan is about the pods that have ended. It watches namespaces because there always are
// some, and they seldom change: the sweep at the start finds it.
var everything = fsm.Key{Resource: pods}

// New returns the controller. Of the pods that have ended it keeps threshold; zero keeps all.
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
			"namespaces": func(fsm.View, *fsm.Object) []fsm.Key { return []fsm.Key{everything} },
		},
		Plan: func(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
			var p controllers.Plan
			if key == everything {
				trim(v, &p, threshold)
				p.At(now.Add(look))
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

// collect removes a pod that is lost to everybody, in two steps.
func collect(v fsm.View, p *controllers.Plan, pod *corev1.Pod, gone goneNodes, now time.Time) {
	node, placed := v.Get(fsm.Key{Resource: nodes, Name: pod.Spec.NodeName})
	orphaned := pod.Spec.NodeName != "" && !placed
	if ends := pod.CreationTimestamp.Add(quarantine); orphaned && untouched(pod) && now.Before(ends) {
		p.At(ends)
		return
	}
	if orphaned && fence.Exclusive(pod) {
		if dead := gone.since(pod.Spec.NodeName, now).Add(fence.Dead(pod)); now.Before(dead) { // the machine may be there still
			p.At(dead)
			return
		}
	}
	switch {
	case forced(pod) && podrules.HasEnded(pod):
	case orphaned && !podrules.HasEnded(pod):
		fail(p, pod, &corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
			Reason: "DeletionByPodGC", Message: "PodGC: node no longer exists", ObservedGeneration: pod.Generation,
			LastTransitionTime: metav1.NewTime(now.Truncate(time.Second))})
	case orphaned:
		p.ForceDelete(pods, pod)
		p.Report(pods, pod, corev1.EventTypeNormal, "DeletingOrphanedPod",
			"The node "+pod.Spec.NodeName+" no longer exists")
	case pod.DeletionTimestamp == nil || placed && !outOfService(node.Value.(*corev1.Node)):
	case !podrules.HasEnded(pod):
		fail(p, pod, nil)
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

func fail(p *controllers.Plan, pod *corev1.Pod, why *corev1.PodCondition) {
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

// trim deletes the ended pods beyond threshold from the namespaces that have the most, so that one namespace does not push
// out the pods of the others. Evicted pods go first, and then the oldest.
func trim(v fsm.View, p *controllers.Plan, threshold int) {
	if threshold <= 0 {
		return
	}
	var ended []*corev1.Pod
	for o := range v.List(pods, "") {
		if pod := o.Value.(*corev1.Pod); podrules.HasEnded(pod) && !forced(pod) {
			ended = append(ended, pod)
		}
	}
	if len(ended) <= threshold {
		return
	}
	slices.SortStableFunc(ended, func(a, b *corev1.Pod) int {
		if evicted(a) != evicted(b) {
			return map[bool]int{true: -1, false: 1}[evicted(a)]
		}
		return a.CreationTimestamp.Compare(b.CreationTimestamp.Time)
	})
	rank := make(map[*corev1.Pod]int, len(ended))
	counts := map[string]int{}
	for _, pod := range slices.Backward(ended) {
		counts[pod.Namespace]++
		rank[pod] = counts[pod.Namespace]
	}
	slices.SortStableFunc(ended, func(a, b *corev1.Pod) int { return rank[b] - rank[a] })
	for _, pod := range ended[:len(ended)-threshold] {
		p.ForceDelete(pods, pod)
	}
}

func evicted(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodFailed && pod.Status.Reason == "Evicted"
}
