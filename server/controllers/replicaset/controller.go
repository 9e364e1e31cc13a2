package replicaset

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/sleeping"
)

// burst bounds how many pods one plan creates, so that a mistake in a number does not flood the cluster at once.
const burst = 500

// New returns the controller of ReplicaSets.
func New() controllers.Controller {
	c := replicaSets.controller()
	c.Watches[sleeping.Deployments] = controllers.Either(setsOfSleeper, unprovenSets)
	return c
}

// NewReplicationControllers returns the controller of ReplicationControllers.
func NewReplicationControllers() controllers.Controller { return replicationControllers.controller() }

func (k *kind) controller() controllers.Controller {
	return controllers.Controller{
		Name: k.name,
		Watches: map[string]func(fsm.View, *fsm.Object) []fsm.Key{
			k.resource: controllers.Self,
			"pods": controllers.Either(
				controllers.ControllerOf(k.gvk.Kind, k.resource),
				controllers.Selecting(k.resource, func(owner fsm.Value, set labels.Set) bool {
					return controllers.SelectorMatches(k.read(owner).Spec.Selector, set)
				})),
		},
		Plan: k.plan,
	}
}

// replicas plans for one object of a kind.
type replicas struct {
	*kind
	plan   *controllers.Plan
	view   fsm.View
	now    time.Time
	stored fsm.Value
	rs     *appsv1.ReplicaSet // the stored object, as a ReplicaSet
	ref    metav1.OwnerReference
	// slots has all active pods, and active has the one pod of each slot that counts as a replica.
	slots  []podmove.Slot
	active []*corev1.Pod
	// The pods that are being deleted, and the pods that nodes have rejected.
	terminating, rejected []*corev1.Pod
}

func (k *kind) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	rs := k.read(stored.Value)
	sel, err := metav1.LabelSelectorAsSelector(rs.Spec.Selector)
	if err != nil {
		return p // validation rejects such a selector
	}
	r := &replicas{kind: k, plan: &p, view: v, now: now, stored: stored.Value, rs: rs, ref: *metav1.NewControllerRef(rs, k.gvk)}
	claimed := controllers.Claim(v, &p, "pods", rs, r.ref, sel)
	if len(p.Changes) > 0 {
		return p // the next plan sees the adopted and released pods
	}
	r.recordFinished(claimed)
	if len(p.Changes) > 0 {
		return p
	}
	for _, o := range claimed {
		switch pod := o.Value.(*corev1.Pod); {
		case podutil.Active(pod):
			r.active = append(r.active, pod)
		case !podrules.HasEnded(pod):
			r.terminating = append(r.terminating, pod)
		case podrules.WasRejected(pod) && pod.DeletionTimestamp == nil:
			r.rejected = append(r.rejected, pod)
		}
	}
	r.slots = podmove.Slots(r.active)
	r.active = podmove.ReplicasOfSlots(r.slots)
	if rs.DeletionTimestamp == nil {
		r.dropRejected()
		r.scale()
	}
	r.writeStatus()
	p.Rest = controllers.RestAfter(len(claimed))
	return p
}
