package deployment

import (
	"cmp"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/owners"
	"github.com/holt-project/holt/server/objects/podmove"
)

const (
	resource    = "deployments.apps"
	replicaSets = "replicasets.apps"
)

// New returns the controller.
func New() controllers.Controller {
	return controllers.Controller{
		Name: "deployment-controller",
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			resource: controllers.Self,
			replicaSets: controllers.Either(
				controllers.ControllerOf("Deployment", resource),
				controllers.Selecting(resource, func(owner fsm.Value, set labels.Set) bool {
					return controllers.SelectorMatches(owner.(*appsv1.Deployment).Spec.Selector, set)
				})),
			"pods": deploymentOf,
		},
		Plan: plan,
	}
}

// deploymentOf marks a pod's Deployment as dirty, because the next step of a rollout depends on which pods exist and
// which of them are available.
func deploymentOf(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for _, rs := range controllers.ControllerOf("ReplicaSet", replicaSets)(v, o) {
		if owner, ok := v.Get(rs); ok {
			keys = append(keys, controllers.ControllerOf("Deployment", resource)(v, owner)...)
		}
	}
	return keys
}

// observed is the current state of a Deployment and its ReplicaSets.
type observed struct {
	view fsm.View
	now  time.Time
	d    *appsv1.Deployment
	all  []*appsv1.ReplicaSet // claimed, oldest first
	new  *appsv1.ReplicaSet   // has the current template; nil if it does not exist yet
	old  []*appsv1.ReplicaSet // all but new, oldest first
	// counts caches the result of count for each ReplicaSet.
	counts map[types.UID]podCounts
}

// rollout plans the next step from what is observed.
type rollout struct {
	d     *appsv1.Deployment
	state *observed
	plan  *controllers.Plan
}

func plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	d := stored.Value.(*appsv1.Deployment)
	sel, err := metav1.LabelSelectorAsSelector(d.Spec.Selector)
	if err != nil {
		return p // validation rejects invalid selectors
	}
	ref := *metav1.NewControllerRef(d, appsv1.SchemeGroupVersion.WithKind("Deployment"))
	state := &observed{view: v, now: now, d: d, counts: map[types.UID]podCounts{}}
	claimed := controllers.Claim(v, &p, replicaSets, d, ref, sel)
	if len(p.Changes) > 0 {
		return p // the next plan sees the adopted and released ReplicaSets
	}
	for _, o := range claimed {
		state.all = append(state.all, o.Value.(*appsv1.ReplicaSet))
	}
	state.split()
	status := &statusPlanner{d: d, state: state, plan: &p}
	if status.pauseForSleep() {
		return p
	}
	if d.DeletionTimestamp == nil {
		r := &rollout{d: d, state: state, plan: &p}
		r.step(ref)
	}
	status.writeStatus()
	p.Rest = controllers.RestAfter(int(d.Status.Replicas))
	return p
}

// split sorts the ReplicaSets, and separates the one with the current template from the old ones.
func (r *observed) split() {
	slices.SortFunc(r.all, func(a, b *appsv1.ReplicaSet) int {
		return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
	for _, rs := range r.all {
		if r.new == nil && sameTemplate(&rs.Spec.Template, &r.d.Spec.Template) {
			r.new = rs
		} else {
			r.old = append(r.old, rs)
		}
	}
}

// step plans the next step toward the Deployment's spec.
func (r *rollout) step(ref metav1.OwnerReference) {
	held := r.state.held()
	switch {
	case r.d.Spec.Paused && held != "":
		r.hold(held)
	case r.d.Spec.Paused:
		r.scaleProportionally()
	case r.state.new == nil:
		if r.d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType && !r.state.oldIsGone() {
			r.stopOld()
			return
		}
		r.createNew(ref)
	case r.syncRevision():
		// syncRevision has planned an update. The rollout continues in the next plan.
	case r.d.Spec.Strategy.Type == appsv1.RecreateDeploymentStrategyType:
		r.recreate()
		r.cleanUp()
	case held != "":
		r.hold(held)
	case r.state.wasScaled():
		r.scaleProportionally()
	default:
		r.roll()
		r.cleanUp()
	}
}

// available counts the available pods that a ReplicaSet will still have once it reaches its desired size, given that
// unavailable pods are deleted first. It reads the pods themselves, because the ReplicaSet's status may be stale. It uses
// the ReplicaSet's minReadySeconds, which may be an older value than the Deployment's. Finished replicas count too.
func (r *observed) available(rs *appsv1.ReplicaSet) int32 {
	return min(r.count(rs).available+composepod.FinishedCount(rs), *rs.Spec.Replicas)
}

// maxPods returns the number of active pods that a ReplicaSet has or its desired size, whichever is larger.
func (r *observed) maxPods(rs *appsv1.ReplicaSet) int32 {
	return max(r.count(rs).active, *rs.Spec.Replicas)
}

type podCounts struct{ active, available int32 }

// count counts the replicas of a ReplicaSet. It reads them only once per plan.
func (r *observed) count(rs *appsv1.ReplicaSet) podCounts {
	n, counted := r.counts[rs.UID]
	if counted {
		return n
	}
	for _, pod := range podmove.Replicas(r.pods(rs)) {
		n.active++
		if podutil.Available(pod, rs.Spec.MinReadySeconds, r.now) {
			n.available++
		}
	}
	r.counts[rs.UID] = n
	return n
}

// pods returns the pods that a ReplicaSet controls, including terminating ones.
func (r *observed) pods(rs *appsv1.ReplicaSet) []*corev1.Pod {
	return owners.Pods(r.view, rs)
}
