package replicaset

import (
	appsv1 "k8s.io/api/apps/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/guard"
	"github.com/holt-project/holt/internal/contract/workloads/revisions"
	"github.com/holt-project/holt/server/objects/owners"
)

// hideTrial keeps the status from announcing a version that a guard holds back. Helm 3 reports success once the new ReplicaSet has
// replicas minus maxUnavailable ready pods. That number can be zero, so the status also lags one generation, which Helm waits for.
func (r *replicas) hideTrial(s *appsv1.ReplicaSetStatus) {
	if !IsHeldBack(r.view, r.rs) {
		return
	}
	s.ReadyReplicas = 0
	s.AvailableReplicas = 0
	s.ObservedGeneration = r.rs.Generation - 1
}

// IsHeldBack reports whether the ReplicaSet is the newest of a guarded Deployment, and must not take over from a proven one. It
// does not read the Deployment's status, because Helm could look before that is written.
func IsHeldBack(v fsm.View, rs *appsv1.ReplicaSet) bool {
	state := guard.StateOf(rs.Annotations)
	if !state.IsUnproven() {
		return false
	}
	d := owners.DeploymentOfSet(v, rs)
	if d == nil || !guard.Applies(d) {
		return false
	}
	if state == guard.Trying && *d.Spec.Replicas == 0 { // the trial cannot begin, so Helm would wait in vain
		return false
	}
	hasProvenSet := false
	for _, other := range owners.Controlled[*appsv1.ReplicaSet](v, d) {
		if revisions.Of(other) > revisions.Of(rs) {
			return false
		}
		if !guard.StateOf(other.Annotations).IsUnproven() {
			hasProvenSet = true
		}
	}
	return hasProvenSet
}

// unprovenSets marks a Deployment's unproven ReplicaSets as dirty. Whatever changes the result of IsHeldBack also changes the
// Deployment or its status.
func unprovenSets(v fsm.View, d *fsm.Object) (keys []fsm.Key) {
	if !guard.IsRequested(d.Value.GetAnnotations()) {
		return nil
	}
	for _, rs := range owners.Controlled[*appsv1.ReplicaSet](v, d.Value) {
		if guard.StateOf(rs.Annotations).IsUnproven() {
			keys = append(keys, fsm.Key{Resource: replicaSets.resource, Namespace: rs.Namespace, Name: rs.Name})
		}
	}
	return keys
}
