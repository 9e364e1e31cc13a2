package disruption

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/pdb"
	"github.com/holt-project/holt/server/objects/podmove"
)

const pods = "pods"

// controller uses the registry to find the kinds that have a scale subresource.
type controller struct{ kinds *kinds.Registry }

// New returns the controller. It watches every kind in the registry that has a scale subresource.
func New(reg *kinds.Registry) controllers.Controller {
	c := controller{reg}
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{
		pdb.Resource: controllers.Self,
		pods:         controllers.Either(budgetsOf, markedPod),
		kinds.CustomObjects: func(v fsm.View, o *fsm.Object) []fsm.Key {
			if _, scalable := reg.ByStore(o.Resource).Subresources["scale"]; !scalable {
				return nil
			}
			return budgetsInNamespace(v, o)
		},
	}
	for _, k := range reg.All() {
		if _, scalable := k.Subresources["scale"]; scalable {
			watches[k.StoredAs()] = budgetsInNamespace
		}
	}
	return controllers.Controller{Name: "disruption-controller", Watches: watches, Plan: c.plan}
}

// budgetsOf makes the budgets of a pod dirty.
func budgetsOf(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for _, b := range pdb.Of(v, o.Value.(*corev1.Pod)) {
		keys = append(keys, b.Key)
	}
	return keys
}

// budgetsInNamespace marks all budgets in the namespace of a scalable object as dirty.
func budgetsInNamespace(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for b := range v.List(pdb.Resource, o.Namespace) {
		keys = append(keys, b.Key)
	}
	return keys
}

func (c controller) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	if pod, isPod := stored.Value.(*corev1.Pod); isPod {
		resetStaleCondition(&p, pod, now)
		return p
	}
	b := stored.Value.(*policyv1.PodDisruptionBudget)
	next := b.DeepCopy()
	k := &budgetPlanner{controller: c, plan: &p, view: v, now: now, budget: next}
	if err := k.recount(); err != nil {
		// Discard the partial count, allow no disruptions, and report the error in the budget's condition.
		next = b.DeepCopy()
		next.Status.DisruptionsAllowed = 0
		pdb.SetCondition(next, metav1.Condition{Type: policyv1.DisruptionAllowedCondition, Status: metav1.ConditionFalse,
			Reason: policyv1.SyncFailedReason, Message: err.Error()}, now)
	}
	if !equality.Semantic.DeepEqual(b.Status, next.Status) {
		p.UpdateStatus(pdb.Resource, next)
	}
	return p
}

// budgetPlanner computes the status of one budget.
type budgetPlanner struct {
	controller
	plan   *controllers.Plan
	view   fsm.View
	now    time.Time
	budget *policyv1.PodDisruptionBudget // a copy, which recount modifies
}

func (k *budgetPlanner) recount() error {
	sel, err := metav1.LabelSelectorAsSelector(k.budget.Spec.Selector)
	if err != nil {
		return err
	}
	var all []*corev1.Pod
	for o := range kinds.SelectedPods(k.view, k.budget.Namespace, sel) {
		all = append(all, o.Value.(*corev1.Pod))
	}
	expected, desired, err := k.desiredCounts(all)
	if err != nil {
		return err
	}
	s := &k.budget.Status
	s.DisruptedPods = k.pendingEvictions(all)
	s.CurrentHealthy = k.healthy(all)
	s.ExpectedPods = expected
	s.DesiredHealthy = desired
	s.ObservedGeneration = k.budget.Generation
	s.DisruptionsAllowed = max(0, s.CurrentHealthy-desired)
	if expected <= 0 {
		s.DisruptionsAllowed = 0 // as in Kubernetes, a budget that expects no pods allows no disruptions
	}
	pdb.Settle(k.budget, k.now)
	return nil
}

// pendingEvictions returns the evictions that the budget has allowed, but whose pods are not terminating yet. It
// schedules another plan for the time at which the first one expires.
func (k *budgetPlanner) pendingEvictions(all []*corev1.Pod) map[string]metav1.Time {
	var pending map[string]metav1.Time
	for _, pod := range all {
		allowedAt, ok := k.budget.Status.DisruptedPods[pod.Name]
		if !ok || pod.DeletionTimestamp != nil || allowedAt.Time.Before(pod.CreationTimestamp.Time) {
			continue
		}
		at, stillPending := pdb.Paid(k.budget, pod, k.now)
		if !stillPending {
			k.plan.Record(pods, pod, corev1.EventTypeWarning, "NotDeleted",
				fmt.Sprintf("Pod was expected by PDB %s/%s to be deleted but it wasn't", k.budget.Namespace, k.budget.Name))
			continue
		}
		if pending == nil {
			pending = map[string]metav1.Time{}
		}
		pending[pod.Name] = allowedAt
		k.plan.At(at.Add(pdb.EvictionTimeout))
	}
	return pending
}

// healthy counts an original and its stand-in once, because one of them is about to be deleted without an eviction.
func (k *budgetPlanner) healthy(all []*corev1.Pod) int32 {
	slots := sets.New[types.UID]()
	for _, pod := range all {
		if _, evicted := k.budget.Status.DisruptedPods[pod.Name]; !evicted && pod.DeletionTimestamp == nil && podutil.Ready(pod) {
			slots.Insert(podmove.SlotID(pod))
		}
	}
	return int32(slots.Len())
}
