package replicatedvolume

import (
	"errors"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// evictMisplaced evicts a pod if the copy on its node has failed, is being moved, or is not Current. The last case occurs
// when a copy falls behind just after the pod was scheduled. Pods on nodes that are not Ready are left to package
// nodelifecycle.
func (v volume) evictMisplaced() {
	s := &v.record.Spec
	for _, pod := range v.pods() {
		node := pod.Spec.NodeName
		own := s.On(node)
		peer := s.PeerOf(node)
		if !podutil.Active(pod) || !v.ready(node) || peer == nil {
			continue
		}
		why := "the volume has no up-to-date copy on node " + node
		switch {
		case own == nil || own.State != copies.Current:
			if !v.usable(s.Mirror.Primary) {
				continue
			}
		case !mustLeave(own, peer) || !v.usable(peer.Node):
			continue
		case own.Failed:
			why = "the copy on node " + node + " has failed"
		default:
			why = "the copy on node " + node + " is being moved"
		}
		// A pod that cannot be evicted is reported and stays where it is, and the next pod is tried.
		if err := v.evict(pod, why); err != nil {
			v.blocked("EvictionBlocked", "Pod %s needs to move because %s, but it cannot be evicted: %v. Delete the pod if it is safe to stop it", pod.Name, why, err)
			continue
		}
		return // pods may share a budget
	}
}

// evict first charges the eviction to the pod's disruption budgets. A later plan, which sees the stored charge, deletes
// the pod. If it returns an error, it has planned nothing.
func (v volume) evict(pod *corev1.Pod, why string) error {
	if !failover.Movable(v.view, pod) {
		return errors.New("no controller would replace it on another node")
	}
	if err := volumeutil.CanLeave(v.view, pod); err != nil {
		return err
	}
	var charged []*policyv1.PodDisruptionBudget
	for _, o := range pdb.Of(v.view, pod) {
		if b := o.Value.(*policyv1.PodDisruptionBudget); pdb.Costs(b, pod, v.now) {
			b = b.DeepCopy()
			if err := pdb.Spend(b, pod, v.now); err != nil {
				return errors.New("the disruption budget " + b.Name + " does not allow an eviction")
			}
			charged = append(charged, b)
		}
	}
	for _, b := range charged {
		v.plan.UpdateStatus(pdb.Resource, b)
		v.plan.At(v.now)
	}
	if charged == nil {
		victim := pod.DeepCopy()
		podutil.SetCondition(victim, corev1.PodCondition{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue, ObservedGeneration: pod.Generation,
			LastTransitionTime: metav1.NewTime(v.now).Rfc3339Copy(), Reason: "EvictionByVolumeMirror", Message: why})
		n := v.note(corev1.EventTypeNormal, "PodEvicted", "Evicted pod %s because %s", pod.Name, why)
		v.plan.Delete("pods", victim)
		v.plan.Report(n.Resource, n.About, n.Type, n.Reason, n.Message)
	}
	return nil
}
