package diagnosis

import (
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/daemonset"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/controllers/statefulset"
	"github.com/holt-project/holt/server/diagnosis/apps"
	"github.com/holt-project/holt/server/objects/podmove"
)

const nextMatchNodes = "fix the template's nodeSelector, affinity or tolerations, or label a node"

// replicas are the numbers in a workload's status. outdated counts the pods that a rollout has yet to replace.
type replicas struct {
	desired, ready, outdated int32
	observed                 int64
}

func (r replicas) complete() bool { return r.ready >= r.desired && r.outdated <= 0 }

// workload examines the pods of a workload. causes adds what the controller knows, if pods are missing or outdated.
func (v visit) workload(obj metav1.Object, r replicas, all []*corev1.Pod, causes func()) {
	state := fmt.Sprintf("%d/%d ready", r.ready, r.desired)
	if r.outdated > 0 {
		state += fmt.Sprintf(", %d to update", r.outdated)
	}
	v.state("%s", state)
	v.checked("replicas")
	before := len(v.d.Findings)
	if !r.complete() {
		causes()
	}
	v.pods(slices.DeleteFunc(slices.Clone(all), func(p *corev1.Pod) bool {
		isLeaving := p.DeletionTimestamp != nil || podmove.IsMoving(p) && !podutil.Ready(p)
		return podrules.HasEnded(p) || isLeaving && r.complete()
	}), anyFinding)
	if !r.complete() && len(v.d.Findings) == before { // the node may reject each new pod
		v.pods(lastFailed(all), anyFinding)
	}
	switch {
	case len(v.d.Findings) > before:
	case r.observed < obj.GetGeneration():
		v.wait("its controller has not processed the latest change yet",
			"wait; if this persists, check that the cluster has a leader and that no webhook is failing", "holt status")
	case !r.complete():
		v.wait("some of its pods are not ready or not up to date", "wait; if this persists, check its Events", v.kubectl("describe"))
	}
}

// lastFailed returns a list with only the newest failed pod, or nil. all must be sorted newest first.
func lastFailed(all []*corev1.Pod) []*corev1.Pod {
	if i := slices.IndexFunc(all, func(p *corev1.Pod) bool { return p.Status.Phase == corev1.PodFailed }); i >= 0 {
		return all[i : i+1]
	}
	return nil
}

func (v visit) desired(replicas *int32) int32 {
	if ptr.Deref(replicas, 1) == 0 {
		v.note("it is scaled to 0 replicas")
	}
	return ptr.Deref(replicas, 1)
}

func (v visit) deployment(d *appsv1.Deployment) {
	sets := controlled[*appsv1.ReplicaSet](v, replicaSets, d)
	s := d.Status
	var all []*corev1.Pod
	for _, set := range sets {
		all = append(all, controlled[*corev1.Pod](v, pods, set)...)
	}
	r := replicas{v.desired(d.Spec.Replicas), s.ReadyReplicas, s.Replicas - s.UpdatedReplicas, s.ObservedGeneration}
	held := v.guardedRollout(d, sets)
	if v.sleep(d, d.Spec.Replicas) {
		return
	}
	if held != "" {
		r.outdated = 0
	}
	v.workload(d, r, all, func() {
		// A live caller examines each rollout often, and reading Events is the most expensive part. It reads them only if
		// there is another sign that pods were rejected: a ReplicaFailure condition, or no updated pod.
		suspect := !v.Live || s.UpdatedReplicas == 0 || slices.ContainsFunc(s.Conditions, isReplicaFailure)
		refused := suspect && v.refusedChildren(d, deployment.New)
		for _, set := range sets {
			at := v // the chain leaves the ReplicaSet out
			at.key.Resource = replicaSets
			at.key.Name = set.Name
			if suspect && at.refusedChildren(set, replicaset.New) {
				refused = true
			}
		}
		for _, c := range s.Conditions { // the condition has the first rejection, so the Event with the latest is preferred
			if !refused && isReplicaFailure(c) {
				v.refused(problem.CutTag(c.Message))
			}
		}
		if d.Spec.Paused {
			v.warn("its rollout is paused", "resume the rollout", v.change("rollout resume"))
		}
	})
	v.finished(d)
	v.sharedVolume(d, all)
	if onlyRestores(v.d.Findings) { // a restore can outlast the progress deadline, and a rollback would not help
		return
	}
	for _, c := range s.Conditions {
		if held == "" && !r.complete() && c.Type == appsv1.DeploymentProgressing && c.Status == corev1.ConditionFalse {
			v.fail(c.Message, "fix the problem with its pods, or roll back the Deployment", v.change("rollout undo"))
		}
	}
}

// finished describes the replicas that have exited with 0, which the Deployment's status counts as ready.
func (v visit) finished(d *appsv1.Deployment) {
	count := apps.FinishedReplicas(v.View, &fsm.Object{Key: v.key, Value: d})
	if count == 0 {
		return
	}
	if composepod.HasFinished(d) {
		v.state("has finished")
	}
	v.note("%d of %d replicas have exited with 0, and run again only when the template changes or after: %s",
		count, ptr.Deref(d.Spec.Replicas, 1), v.change("rollout restart"))
}

func isReplicaFailure(c appsv1.DeploymentCondition) bool {
	return c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue
}

func (v visit) statefulSet(s *appsv1.StatefulSet) {
	if v.sleep(s, s.Spec.Replicas) {
		return
	}
	r := replicas{v.desired(s.Spec.Replicas), s.Status.ReadyReplicas, s.Status.Replicas - s.Status.UpdatedReplicas, s.Status.ObservedGeneration}
	if u := s.Spec.UpdateStrategy.RollingUpdate; u != nil {
		r.outdated -= ptr.Deref(u.Partition, 0)
	}
	all := controlled[*corev1.Pod](v, pods, s)
	v.workload(s, r, all, func() {
		v.refusedChildren(s, statefulset.New)
		for _, pod := range all {
			if r.outdated <= 0 || pod.DeletionTimestamp != nil || pod.Labels[appsv1.StatefulSetRevisionLabel] == s.Status.UpdateRevision {
				continue
			}
			switch at := v.at(pods, pod.Namespace, pod.Name); {
			case isOnLostNode(pod, apps.PodStatusOf(v.View, pod, v.Now)): // the node is the cause, and deleting the pod could lose its files
				return
			case s.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType:
				at.warn("uses an old template, and the update strategy is OnDelete", "delete the pod", at.change("delete"))
				return
			case !podutil.Ready(pod):
				if !v.plans(statefulset.New(), controllers.Delete) {
					at.add(errorIf(r.ready == 0), "uses an old template, and the rollout is waiting for this pod to become ready",
						"if the new template fixes the pod's problem, delete the pod", at.change("delete"))
				}
				return
			}
		}
	})
}

func (v visit) daemonSet(d *appsv1.DaemonSet) {
	s := d.Status
	r := replicas{s.DesiredNumberScheduled, s.NumberReady, s.CurrentNumberScheduled - s.UpdatedNumberScheduled, s.ObservedGeneration}
	v.workload(d, r, controlled[*corev1.Pod](v, pods, d), func() {
		v.refusedChildren(d, daemonset.New)
		if r.outdated > 0 && d.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType {
			v.warn("has pods with an old template, and its update strategy is OnDelete", "delete those pods", v.kubectl("describe"))
		}
	})
	if r.desired == 0 && r.observed >= d.Generation {
		v.advise("no node matches its pod template", nextMatchNodes, v.kubectl("describe"))
	}
}

func (v visit) replicaSet(s *appsv1.ReplicaSet) {
	if v.ownerIsAsleep(s) {
		v.state("asleep with its Deployment")
		return
	}
	r := replicas{v.desired(s.Spec.Replicas), s.Status.ReadyReplicas, 0, s.Status.ObservedGeneration}
	if replicaset.IsHeldBack(v.View, s) {
		v.note("its pods count as ready only once they have passed the guard of its Deployment")
		r.observed = s.Generation
	}
	v.workload(s, r, controlled[*corev1.Pod](v, pods, s), func() { v.refusedChildren(s, replicaset.New) })
}

func (v visit) replicationController(c *corev1.ReplicationController) {
	r := replicas{v.desired(c.Spec.Replicas), c.Status.ReadyReplicas, 0, c.Status.ObservedGeneration}
	v.workload(c, r, controlled[*corev1.Pod](v, pods, c), func() { v.refusedChildren(c, replicaset.NewReplicationControllers) })
}
