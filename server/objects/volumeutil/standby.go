package volumeutil

import (
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"

	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/server/kinds"
)

// Standby returns the best node for a new copy of a replicated volume, or nothing. The node is Ready, is not cordoned, has room,
// and has no copy. The volume's claim may be nil. In this order, Standby prefers a node that:
//
//  1. has copies of the other volumes of the claim's pods, because a pod moves only where all its volumes are,
//  2. these pods select and tolerate,
//  3. is in another zone than the primary,
//  4. has the most room.
func (r *Room) Standby(spec *copies.Spec, c *corev1.PersistentVolumeClaim) string {
	return r.standby(spec, c, func(string) bool { return true })
}

// standby is Standby among the nodes that are allowed.
func (r *Room) standby(spec *copies.Spec, c *corev1.PersistentVolumeClaim, allowed func(node string) bool) (name string) {
	var class *storagev1.StorageClass
	var pods []*corev1.Pod
	if c != nil {
		class = Class(r.view, ClassName(c))
		for o := range r.view.ByIndex("pods", kinds.ByClaim, c.Namespace+"/"+c.Name) {
			if pod := o.Value.(*corev1.Pod); !podrules.HasEnded(pod) {
				pods = append(pods, pod)
			}
		}
	}
	beside := r.copiesOf(pods)
	zone := ""
	if primary := Node(r.view, spec.Mirror.Primary); primary != nil {
		zone = primary.Labels[corev1.LabelTopologyZone]
	}
	var best []int64
	for node := range r.candidates(spec, class) {
		if !allowed(node.Name) {
			continue
		}
		unwanted := slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return !admits(node, pod) })
		rank := []int64{beside[node.Name], point(!unwanted), point(node.Labels[corev1.LabelTopologyZone] != zone), r.Free(node.Name)}
		if slices.Compare(rank, best) > 0 {
			name = node.Name
			best = rank
		}
	}
	return name
}

func point(earned bool) int64 {
	if earned {
		return 1
	}
	return 0
}

// candidates yields the nodes that Holt may choose for a new copy. class may be nil.
func (r *Room) candidates(spec *copies.Spec, class *storagev1.StorageClass) iter.Seq[*corev1.Node] {
	return func(yield func(*corev1.Node) bool) {
		// DRBD connects the cluster addresses of two nodes, and that of an outside node cannot be dialed.
		isReplicated := spec.Mirror != nil
		if isReplicated && isOutside(Node(r.view, spec.Mirror.Primary)) {
			return
		}
		for o := range r.view.List("nodes", "") {
			node := o.Value.(*corev1.Node)
			if spec.On(node.Name) != nil || !Available(node) || isReplicated && isOutside(node) {
				continue
			}
			if class != nil && !Allows(class, node) {
				continue
			}
			if r.Refusal(node.Name, spec) == "" && !yield(node) {
				return
			}
		}
	}
}

// Available reports whether Holt may place a copy on the node without a pod having been scheduled there.
func Available(node *corev1.Node) bool {
	return podrules.NodeReady(node) && !node.Spec.Unschedulable && node.DeletionTimestamp == nil
}

// AcceptsAnyPod reports whether the node is available and has no taints. node may be nil.
func AcceptsAnyPod(node *corev1.Node) bool {
	return node != nil && Available(node) && len(node.Spec.Taints) == 0
}

// copiesOf counts the copies of the pods' volumes by node.
func (r *Room) copiesOf(pods []*corev1.Pod) map[string]int64 {
	count := map[string]int64{}
	for _, pod := range pods {
		for _, name := range podrules.VolumeClaims(pod) {
			c := Claim(r.view, pod.Namespace, name)
			if c == nil {
				continue
			}
			for _, one := range r.spec(VolumeName(c)).Copies {
				count[one.Node] += point(one.State != copies.Retired)
			}
		}
	}
	return count
}

// admits reports whether the pod selects the node and tolerates its taints.
func admits(node *corev1.Node, pod *corev1.Pod) bool {
	repels := func(t corev1.Taint) bool {
		tolerates := func(own corev1.Toleration) bool { return nodeselector.Tolerates(&own, &t) }
		return t.Effect != corev1.TaintEffectPreferNoSchedule && !slices.ContainsFunc(pod.Spec.Tolerations, tolerates)
	}
	return nodeselector.MatchesPod(node, &pod.Spec) && !slices.ContainsFunc(node.Spec.Taints, repels)
}

func isOutside(node *corev1.Node) bool { return node != nil && nodenet.IsOutside(node) }
