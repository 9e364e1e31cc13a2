package deployment

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/server/objects/failover"
)

// maxSurge and maxUnavailable return numbers of pods. If both were zero, the rollout could not make progress, so
// maxUnavailable is 1 in that case, as in Kubernetes.
func (r *observed) maxSurge() int32 {
	surge, _ := r.limits()
	return surge
}

func (r *observed) maxUnavailable() int32 {
	_, unavailable := r.limits()
	return min(unavailable, *r.d.Spec.Replicas)
}

func (r *observed) limits() (surge, unavailable int32) {
	ru := r.d.Spec.Strategy.RollingUpdate
	if ru == nil || r.d.Spec.Strategy.Type != appsv1.RollingUpdateDeploymentStrategyType || *r.d.Spec.Replicas == 0 {
		return 0, 0
	}
	surge = scaled(ru.MaxSurge, *r.d.Spec.Replicas, true)
	unavailable = scaled(ru.MaxUnavailable, *r.d.Spec.Replicas, false)
	if surge == 0 && unavailable == 0 {
		unavailable = 1
	}
	return surge, unavailable
}

func scaled(v *intstr.IntOrString, total int32, roundUp bool) int32 {
	if v == nil {
		return 0
	}
	n, err := intstr.GetScaledValueFromIntOrPercent(v, int(total), roundUp)
	if err != nil {
		return 0 // validation rejects such values
	}
	return int32(n)
}

func desiredTotal(sets []*appsv1.ReplicaSet) (n int32) {
	for _, rs := range sets {
		n += *rs.Spec.Replicas
	}
	return n
}

// newReplicas returns how large the new ReplicaSet may be right now, given its current size.
func (r *observed) newReplicas(current int32) int32 {
	want := *r.d.Spec.Replicas
	if r.d.Spec.Strategy.Type != appsv1.RollingUpdateDeploymentStrategyType {
		return want
	}
	return max(current, min(current+r.room(), want))
}

// room returns how many more pods can be created without exceeding maxSurge.
func (r *observed) room() int32 {
	room := *r.d.Spec.Replicas + r.maxSurge()
	for _, rs := range r.all {
		room -= r.maxPods(rs)
	}
	return max(0, room)
}

// roll takes one step of a rolling update. It scales up the new ReplicaSet if there is room. Otherwise, it scales down
// the old ones as far as maxUnavailable allows.
func (r *rollout) roll() {
	current := *r.state.new.Spec.Replicas
	if target := r.state.target(current); target != current {
		r.scaleTo(r.state.new, target)
		return
	}
	minAvailable := *r.d.Spec.Replicas - r.state.maxUnavailable()
	spare := desiredTotal(r.state.old) + r.state.available(r.state.new) - minAvailable
	if desiredTotal(r.state.old) == 0 || spare <= 0 {
		return
	}
	available := int32(0)
	for _, rs := range r.state.all {
		available += r.state.available(rs)
	}
	spare -= r.dropUnhealthy(spare)
	r.dropOld(min(spare, available-minAvailable))
}

func (r *observed) target(current int32) int32 {
	if current > *r.d.Spec.Replicas {
		return *r.d.Spec.Replicas
	}
	return r.newReplicas(current)
}

// dropUnhealthy scales down the old ReplicaSets by up to limit unavailable pods, and returns how many it removed.
func (r *rollout) dropUnhealthy(limit int32) int32 {
	var dropped int32
	for _, rs := range r.state.dropOrder() {
		unavailable := *rs.Spec.Replicas - r.state.available(rs)
		if n := min(unavailable, limit-dropped); n > 0 {
			r.scaleTo(rs, *rs.Spec.Replicas-n)
			dropped += n
		}
	}
	return dropped
}

// dropOld scales down the old ReplicaSets by up to limit available pods, starting with the oldest ReplicaSet.
func (r *rollout) dropOld(limit int32) {
	for _, rs := range r.state.old {
		if n := min(*rs.Spec.Replicas, limit); n > 0 && !r.planned(rs) {
			r.scaleTo(rs, *rs.Spec.Replicas-n)
			limit -= n
		}
	}
}

// planned reports whether this plan already changes rs. A plan must not change the same object twice.
func (r *rollout) planned(rs *appsv1.ReplicaSet) bool {
	for _, ch := range r.plan.Changes {
		if ch.Resource == replicaSets && ch.Object.GetUID() == rs.UID {
			return true
		}
	}
	return false
}

// recreate scales the old ReplicaSets to zero, and scales up the new one once their pods have stopped.
func (r *rollout) recreate() {
	switch {
	case !r.state.oldIsGone():
		r.stopOld()
	case *r.state.new.Spec.Replicas != *r.d.Spec.Replicas:
		r.scaleTo(r.state.new, *r.d.Spec.Replicas)
	}
}

// recheckInterval is how often a Recreate update checks whether the nodes of its old pods have been lost for long enough.
const recheckInterval = 10 * time.Second

// stopOld scales the old ReplicaSets to zero. It asks for another plan, because nothing is written when a pod becomes abandoned.
func (r *rollout) stopOld() {
	r.plan.At(r.state.now.Add(recheckInterval))
	for _, rs := range r.state.old {
		if *rs.Spec.Replicas > 0 {
			r.scaleTo(rs, 0)
		}
	}
}

// oldIsGone reports whether every pod of an old ReplicaSet has stopped or has been abandoned with its node.
func (r *observed) oldIsGone() bool {
	for _, rs := range r.old {
		if *rs.Spec.Replicas > 0 {
			return false
		}
		for _, pod := range r.pods(rs) {
			if !podrules.HasEnded(pod) && !failover.IsAbandoned(r.view, pod, r.now) {
				return false
			}
		}
	}
	return true
}

// wasScaled reports whether the Deployment's size changed since the ReplicaSets were sized. It skips a ReplicaSet whose
// annotation is missing or invalid.
func (r *observed) wasScaled() bool {
	for _, rs := range r.all {
		if *rs.Spec.Replicas == 0 {
			continue
		}
		if previous, err := strconv.Atoi(rs.Annotations[desiredAnnotation]); err == nil && int32(previous) != *r.d.Spec.Replicas {
			return true
		}
	}
	return false
}

// scaleProportionally spreads a change in the Deployment's size over the ReplicaSets that have pods, in proportion to
// their sizes. That way, scaling in the middle of a rollout neither stalls it nor speeds it up.
func (r *rollout) scaleProportionally() {
	active := slices.DeleteFunc(slices.Clone(r.state.all), func(rs *appsv1.ReplicaSet) bool { return *rs.Spec.Replicas == 0 })
	rolling := r.d.Spec.Strategy.Type == appsv1.RollingUpdateDeploymentStrategyType
	switch {
	case len(active) == 0 && len(r.state.all) > 0 && (rolling || r.state.oldIsGone()):
		r.resize(cmp.Or(r.state.new, r.state.all[len(r.state.all)-1]), *r.d.Spec.Replicas)
	case len(active) == 1:
		r.resize(active[0], *r.d.Spec.Replicas)
	case len(active) > 1 && rolling:
		r.spread(active)
	}
}

func (r *rollout) spread(active []*appsv1.ReplicaSet) {
	allowed := int32(0)
	if *r.d.Spec.Replicas > 0 {
		allowed = *r.d.Spec.Replicas + r.state.maxSurge()
	}
	remaining := min(allowed-desiredTotal(active), r.state.room())
	slices.SortStableFunc(active, func(a, b *appsv1.ReplicaSet) int { // largest first, then newest
		return cmp.Or(cmp.Compare(*b.Spec.Replicas, *a.Spec.Replicas), b.CreationTimestamp.Compare(a.CreationTimestamp.Time))
	})
	targets := make([]int32, len(active))
	for i, rs := range active {
		share := r.state.share(rs, remaining, allowed)
		targets[i] = *rs.Spec.Replicas + share
		remaining -= share
	}
	targets[0] = max(0, targets[0]+remaining) // the remainder of the rounding
	for i, rs := range active {
		r.resize(rs, targets[i])
	}
}

// resize is like scaleTo, but plans nothing if the ReplicaSet is already up to date. Every plan of a paused Deployment
// comes through here, so an unconditional write would trigger new plans forever.
func (r *rollout) resize(rs *appsv1.ReplicaSet, n int32) {
	n = min(n, *rs.Spec.Replicas+r.state.room())
	sizes := map[string]string{}
	r.setSizes(sizes)
	if *rs.Spec.Replicas != n || rs.Annotations[desiredAnnotation] != sizes[desiredAnnotation] ||
		rs.Annotations[maxAnnotation] != sizes[maxAnnotation] {
		r.scaleTo(rs, n)
	}
}

// share returns rs's part of the change, limited by the replicas that remain to be distributed. It returns 0 if rs's
// annotation is missing or invalid, because the proportion is then unknown.
func (r *observed) share(rs *appsv1.ReplicaSet, remaining, allowed int32) int32 {
	previousMax, err := strconv.Atoi(rs.Annotations[maxAnnotation])
	if err != nil || previousMax == 0 {
		return 0
	}
	size := *rs.Spec.Replicas
	proportionalSize := int32(float64(size)*float64(allowed)/float64(previousMax) + 0.5)
	n := proportionalSize - size
	if remaining > 0 {
		return max(0, min(n, remaining))
	}
	return min(0, max(n, remaining, -size))
}

// scaleTo sets a ReplicaSet's size, and records the Deployment's current size in its annotations.
func (r *rollout) scaleTo(rs *appsv1.ReplicaSet, n int32) {
	next := rs.DeepCopy()
	a := withEntry(next.Annotations, desiredAnnotation, "")
	r.setSizes(a)
	next.Annotations = a
	next.Spec.Replicas = &n
	r.plan.Update(replicaSets, next)
	switch previous := *rs.Spec.Replicas; {
	case n > previous:
		r.recordScale("up", rs.Name, previous, n)
	case n < previous:
		r.recordScale("down", rs.Name, previous, n)
	}
}

func (r *rollout) recordScale(direction, name string, from, to int32) {
	r.plan.Report(resource, r.d, corev1.EventTypeNormal, "ScalingReplicaSet",
		fmt.Sprintf("Scaled %s replica set %s from %d to %d", direction, name, from, to))
}
