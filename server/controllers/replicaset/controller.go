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
	c.Watches[sleeping.Deployments] = setsOfSleeper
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
	// The pods that count as replicas, the pods that are being deleted, and the pods that nodes have rejected.
	active, terminating, rejected []*corev1.Pod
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
	r.ignoreReplacement()
	if rs.DeletionTimestamp == nil {
		r.dropRejected()
		r.scale()
	}
	r.writeStatus()
	p.Rest = controllers.RestAfter(len(claimed))
	return p
}

// ignoreReplacement leaves out the extra pod of a move to another node, which would otherwise be deleted as surplus.
func (r *replicas) ignoreReplacement() {
	counted, replacement := podmove.Split(r.active, *r.rs.Spec.Replicas, r.now)
	if replacement != nil {
		r.active = counted
		r.plan.At(podmove.Expiry(replacement))
	}
}

func (r *replicas) scale() {
	keep, create := r.ownerAllowsPods()
	diff := len(r.active)
	if keep {
		diff -= int(*r.rs.Spec.Replicas)
	}
	switch {
	case diff < 0 && create:
		admissionRoom := max(0, burst-r.awaitingAdmission())
		count := min(-diff, r.allowance(), admissionRoom)
		for _, name := range r.freeNames(count) {
			r.plan.Create("pods", controllers.PodFromTemplate(&r.rs.Spec.Template, r.ref, r.rs.Namespace, name))
			r.plan.Report(r.resource, r.stored, corev1.EventTypeNormal, "SuccessfulCreate", "Created pod: "+name)
		}
		r.plan.Refused = r.reportCreateFailure
	case diff > 0:
		for _, pod := range victims(r.siblings(), r.active)[:diff] {
			r.plan.Delete("pods", pod)
			r.plan.Report(r.resource, r.stored, corev1.EventTypeNormal, "SuccessfulDelete", "Deleted pod: "+pod.Name)
		}
	}
}

// freeNames returns n names that no pod has.
func (r *replicas) freeNames(n int) []string {
	names := make([]string, 0, n)
	taken := map[string]bool{}
	for i := 0; len(names) < n; i++ {
		name := controllers.GeneratedName(r.ref, r.view.Revision(), i)
		if _, exists := r.view.Get(fsm.Key{Resource: "pods", Namespace: r.rs.Namespace, Name: name}); !exists && !taken[name] {
			names = append(names, name)
			taken[name] = true
		}
	}
	return names
}
