package replicaset

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/failover"
	"github.com/holt-project/holt/server/objects/owners"
)

// killMargin is how long after its grace period a pod is taken to be on a lost node, where it would stay until the node returns.
const killMargin = 10 * time.Second

// ownerAllowsPods applies the sleep of the Deployment that controls the ReplicaSet. A sleeping Deployment keeps the sizes of its
// ReplicaSets, so that a wake needs no write between the Deployment's status and the new pods.
func (r *replicas) ownerAllowsPods() (keep, create bool) {
	d := owners.DeploymentOfSet(r.view, r.rs)
	if d == nil {
		return true, true
	}
	sleep := appsleep.StatusOf(d)
	switch sleep.Phase {
	case appsleep.Asleep:
		return false, false
	case appsleep.Waking:
		recreates := d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType
		// If a new template has woken the Deployment, the old version must not start just to be stopped again.
		mayBeOutdated := recreates && d.Status.ObservedGeneration < d.Generation
		// The pods from before the sleep may still be writing their data.
		mustNotOverlap := !failover.MayOverlap(d, &r.rs.Spec.Template.Spec)
		mustWait := mayBeOutdated || mustNotOverlap && r.awaitPodsFromBefore(sleep.Since)
		return true, !mustWait
	}
	return true, true
}

// awaitPodsFromBefore reports whether a pod from before the wake is still stopping, and schedules another plan if so.
func (r *replicas) awaitPodsFromBefore(wake time.Time) bool {
	for _, pod := range r.terminating {
		giveUpAt := pod.DeletionTimestamp.Add(killMargin)
		if pod.CreationTimestamp.Time.Before(wake) && r.now.Before(giveUpAt) {
			r.plan.At(giveUpAt)
			return true
		}
	}
	return false
}

// setsOfSleeper marks the ReplicaSets of a Deployment that is asleep or waking as dirty.
func setsOfSleeper(v fsm.View, d *fsm.Object) (keys []fsm.Key) {
	phase := appsleep.StatusOf(d.Value).Phase
	if phase != appsleep.Asleep && phase != appsleep.Waking {
		return nil
	}
	for o := range v.ByIndex("", kinds.ByOwner, string(d.Value.GetUID())) {
		if o.Resource == replicaSets.resource {
			keys = append(keys, o.Key)
		}
	}
	return keys
}
