package disruption

import (
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/pdb"
)

const pods = "pods"

// counter knows which kinds have a size.
type counter struct{ kinds *kinds.Registry }

// New returns the controller over the sizes of all kinds of the registry.
func New(reg *kinds.Registry) controllers.Controller {
	c := counter{reg}
	watches := map[string]func(fsm.View, *fsm.Object) []fsm.Key{
		pdb.Resource: controllers.Self,
		pods:         controllers.Either(budgetsOf, marked),
		kinds.CustomObjects: func(v fsm.View, o *fsm.Object) []fsm.Key {
			if _, sized := reg.ByStore(o.Resource).Subresources["scale"]; !sized {
				return nil
			}
			return budgetsBeside(v, o)
		},
	}
	for _, k := range reg.All() {
		if _, sized := k.Subresources["scale"]; sized {
			watches[k.StoredAs()] = budgetsBeside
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

// budgetsBeside makes all budgets in the namespace of what has a size dirty.
func budgetsBeside(v fsm.View, o *fsm.Object) []fsm.Key {
	var keys []fsm.Key
	for b := range v.List(pdb.Resource, o.Namespace) {
		keys = append(keys, b.Key)
	}
	return keys
}

func (c counter) plan(v fsm.View, key fsm.Key, now time.Time) controllers.Plan {
	var p controllers.Plan
	stored, ok := v.Get(key)
	if !ok {
		return p
	}
	if pod, isPod := stored.Value.(*corev1.Pod); isPod {
		unmark(&p, pod, now)
		return p
	}
	b := stored.Value.(*policyv1.PodDisruptionBudget)
	next := b.DeepCopy()
	k := &count{counter: c, plan: &p, view: v, now: now, budget: next}
	if err := k.recount(); err != nil {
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

// count is the recount of one budget.
type count struct {
	counter
	plan   *controllers.Plan
	view   fsm.View
	now    time.Time
	budget *policyv1.PodDisruptionBudget // a copy of its own
}

func (k *count) recount() error {
	sel, err := metav1.LabelSelectorAsSelector(k.budget.Spec.Selector)
	if err != nil {
		return err
	}
	var all []*corev1.Pod
	for o := range kinds.SelectedPods(k.view, k.budget.Namespace, sel) {
		all = append(all, o.Value.(*corev1.Pod))
	}
	expected, desired, err := k.wanted(all)
	if err != nil {
		return err
	}
	s := &k.budget.Status
	s.DisruptedPods = k.pending(all)
	s.CurrentHealthy = k.healthy(all)
	s.ExpectedPods = expected
	s.DesiredHealthy = desired
	s.ObservedGeneration = k.budget.Generation
	s.DisruptionsAllowed = max(0, s.CurrentHealthy-desired)
	if expected <= 0 {
		s.DisruptionsAllowed = 0 // or the first pods would be nobody's while they are counted
	}
	pdb.Settle(k.budget, k.now)
	return nil
}

// pending are the evictions that were paid for and not seen yet. It asks for another plan when the first expires.
func (k *count) pending(all []*corev1.Pod) map[string]metav1.Time {
	var still map[string]metav1.Time
	for _, pod := range all {
		noted, ok := k.budget.Status.DisruptedPods[pod.Name]
		if !ok || pod.DeletionTimestamp != nil || noted.Time.Before(pod.CreationTimestamp.Time) {
			continue
		}
		at, waits := pdb.Paid(k.budget, pod, k.now)
		if !waits {
			k.plan.Record(pods, pod, corev1.EventTypeWarning, "NotDeleted",
				fmt.Sprintf("Pod was expected by PDB %s/%s to be deleted but it wasn't", k.budget.Namespace, k.budget.Name))
			continue
		}
		if still == nil {
			still = map[string]metav1.Time{}
		}
		still[pod.Name] = noted
		k.plan.At(at.Add(pdb.Patience))
	}
	return still
}

func (k *count) healthy(all []*corev1.Pod) int32 {
	var n int32
	for _, pod := range all {
		if _, going := k.budget.Status.DisruptedPods[pod.Name]; !going && pod.DeletionTimestamp == nil && podutil.Ready(pod) {
			n++
		}
	}
	return n
}
