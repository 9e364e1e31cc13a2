package scheduler_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/scheduler"
)

func important(p int32) func(*corev1.Pod) {
	return func(pod *corev1.Pod) { pod.Spec.Priority = &p }
}

// startPods makes the bound pods running and ready, so that budgets protect them.
func (w *world) startPods() {
	w.t.Helper()
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if p.Spec.NodeName != "" && p.Status.Phase == corev1.PodPending {
			ct.EditStatus(w.Cluster, p.Name, func(p *corev1.Pod) {
				p.Status.Phase = corev1.PodRunning
				ct.SetReady(p, true, w.Now)
			})
		}
	}
}

// budget covers the pods of an app, and allows so many of them to go.
func (w *world) budget(app string, allowed int32) {
	w.t.Helper()
	w.startPods()
	one := intstr.FromInt32(1)
	w.Create(&policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Name: app}, Spec: policyv1.PodDisruptionBudgetSpec{
		MaxUnavailable: &one, Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": app}}}})
	ct.EditStatus(w.Cluster, app, func(b *policyv1.PodDisruptionBudget) {
		b.Status.ObservedGeneration = b.Generation
		b.Status.DisruptionsAllowed = allowed
	})
}

func app(name string) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Labels["app"] = name }
}

// leaving are the pods that are being evicted.
func (w *world) leaving() string {
	var names []string
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if p.DeletionTimestamp != nil {
			names = append(names, p.Name)
		}
	}
	return strings.Join(names, " ")
}

func TestPreemption(t *testing.T) {
	w := newWorld(t)
	w.node("a")
	w.node("b")
	w.pod("low-a", asks("3"), important(1), pinned("a"))
	w.pod("lower-b", asks("2"), important(0), pinned("b"))
	w.pod("small-b", asks("1"), important(0), pinned("b"))
	w.settle()
	w.pod("high", asks("3"), important(10))
	w.settle()
	if got := w.leaving(); got != "lower-b" { // small-b may stay, and low-a is more important
		t.Fatalf("evicted %q", got)
	}
	high := ct.Get[*corev1.Pod](w.Cluster, "high")
	if high.Status.NominatedNodeName != "b" || high.Spec.NodeName != "" {
		t.Errorf("high is nominated for %q, on %q", high.Status.NominatedNodeName, high.Spec.NodeName)
	}
	victim := ct.Get[*corev1.Pod](w.Cluster, "lower-b")
	if c := conditionOf(victim, corev1.DisruptionTarget); c.Reason != "PreemptionByScheduler" || victim.DeletionGracePeriodSeconds == nil {
		t.Errorf("victim's condition is %+v", c)
	}
	w.Remove(victim)
	w.pod("thief", asks("2"), important(5)) // arrives in between, and may not take the nominated pod's room
	w.want(map[string]string{"high": "b", "thief": ""})
}

func TestNoPreemption(t *testing.T) {
	w := newWorld(t)
	w.node("a", in("x"))
	w.pod("equal", asks("3"), important(10))
	w.settle()
	w.pod("same", asks("3"), important(10))
	w.pod("never", asks("3"), important(20), func(p *corev1.Pod) {
		never := corev1.PreemptNever
		p.Spec.PreemptionPolicy = &never
	})
	w.says("same", "0/1 nodes are available: 1 Insufficient cpu. preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod.")
	w.says("never", "0/1 nodes are available: 1 Insufficient cpu. preemption: not eligible due to preemptionPolicy=Never.")
	w.pod("elsewhere", selects("y"), important(30))
	w.says("elsewhere", "0/1 nodes are available: 1 node(s) didn't match Pod's node affinity/selector. preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling.")
	if got := w.leaving(); got != "" {
		t.Errorf("evicted %q", got)
	}
}

func TestPreemptionForAntiAffinity(t *testing.T) {
	w := newWorld(t)
	w.node("a", in("x"))
	w.pod("web-1", away("web"))
	w.settle()
	w.pod("web-2", away("web"), important(10))
	w.settle()
	if got := w.leaving(); got != "web-1" {
		t.Fatalf("evicted %q", got)
	}
	w.Remove(ct.Get[*corev1.Pod](w.Cluster, "web-1"))
	w.want(map[string]string{"web-2": "a"})
}

// Victims are found by adding pods back one by one. The filters must notice each pod.
func TestPreemptionCountsWhoIsLeft(t *testing.T) {
	for name, c := range map[string]struct {
		low, high func(*corev1.Pod)
		want      string
	}{
		"one keeps others away": {away("web"), func(*corev1.Pod) {}, "low-1"},
		"too many in the zone":  {func(*corev1.Pod) {}, spread, "low-1 low-2"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.node("a", in("x"))
			w.node("b", in("y"), func(n *corev1.Node) { n.Spec.Unschedulable = true })
			w.pod("low-0", app("db"))
			w.pod("low-1", c.low)
			if c.want != "low-1" {
				w.pod("low-2", c.low)
			}
			w.settle()
			w.pod("high", c.high, important(10))
			w.settle()
			if got := w.leaving(); got != c.want {
				t.Errorf("evicted %q, want %q", got, c.want)
			}
		})
	}
}

func TestPreemptionKeepsBudgets(t *testing.T) {
	w := newWorld(t)
	w.node("a")
	w.pod("one", asks("2"), app("db"))
	w.pod("two", asks("2"), app("db"))
	w.settle()
	w.budget("db", 0)
	w.pod("high", asks("2"), important(10))
	w.says("high", "0/1 nodes are available: 1 Insufficient cpu. preemption: 0/1 nodes are available: 1 Pods that would have to be evicted are protected by a PodDisruptionBudget.")
	ct.EditStatus(w.Cluster, "db", func(b *policyv1.PodDisruptionBudget) { b.Status.DisruptionsAllowed = 1 })
	w.settle()
	if got := w.leaving(); got != "two" {
		t.Fatalf("evicted %q", got)
	}
	if b := ct.Get[*policyv1.PodDisruptionBudget](w.Cluster, "db"); b.Status.DisruptionsAllowed != 0 || len(b.Status.DisruptedPods) != 1 {
		t.Errorf("budget %+v", b.Status)
	}
	w.pod("high-too", asks("2"), important(10))
	w.settle()
	if got := w.leaving(); got != "two" {
		t.Errorf("evicted %q", got)
	}
}

// A budget that somebody else uses up while the plan is written is not overdrawn.
func TestBudgetIsChargedBeforeTheEviction(t *testing.T) {
	w := newWorld(t)
	w.node("a")
	w.pod("one", asks("3"), app("db"))
	w.settle()
	w.budget("db", 1)
	w.pod("high", asks("3"), important(10))
	loop := w.Loop(scheduler.New())
	plan := loop.Plan(w.Store.View(), fsm.Key{}, w.Now)
	for _, ch := range plan.Changes {
		if ch.Object.GetName() == "one" {
			t.Fatalf("the victim is changed before the budget is: %v", ch)
		}
	}
	ct.EditStatus(w.Cluster, "db", func(b *policyv1.PodDisruptionBudget) { b.Status.DisruptionsAllowed = 0 })
	for _, err := range w.Writer.Write(t.Context(), "test", plan.Changes) {
		_ = err // the budget's change conflicts
	}
	w.settle()
	if got := w.leaving(); got != "" {
		t.Errorf("evicted %q", got)
	}
}

// Preemption reads an exhausted budget as the eviction API does.
func TestPreemptionFollowsTheEvictionRule(t *testing.T) {
	for name, tc := range map[string]struct {
		phase      corev1.PodPhase
		ready      bool
		policy     policyv1.UnhealthyPodEvictionPolicyType
		staleEntry bool
		evicted    bool
	}{
		"pending":                 {phase: corev1.PodPending, policy: policyv1.IfHealthyBudget, evicted: true},
		"unready":                 {phase: corev1.PodRunning, policy: policyv1.IfHealthyBudget},
		"unready, AlwaysAllow":    {phase: corev1.PodRunning, policy: policyv1.AlwaysAllow, evicted: true},
		"ready, AlwaysAllow":      {phase: corev1.PodRunning, ready: true, policy: policyv1.AlwaysAllow},
		"entry of an earlier pod": {phase: corev1.PodRunning, ready: true, policy: policyv1.IfHealthyBudget, staleEntry: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.node("a")
			w.budget("db", 0)
			ct.Edit(w.Cluster, "db", func(b *policyv1.PodDisruptionBudget) { b.Spec.UnhealthyPodEvictionPolicy = &tc.policy })
			ct.EditStatus(w.Cluster, "db", func(b *policyv1.PodDisruptionBudget) {
				b.Status.ObservedGeneration = b.Generation
				if tc.staleEntry {
					b.Status.DisruptedPods = map[string]metav1.Time{"one": {Time: w.Now.Add(-30 * time.Second)}}
				}
			})
			w.pod("one", asks("3"), app("db"))
			w.settle()
			ct.EditStatus(w.Cluster, "one", func(p *corev1.Pod) {
				p.Status.Phase = tc.phase
				ct.SetReady(p, tc.ready, w.Now)
			})
			w.pod("high", asks("3"), important(10))
			w.settle()
			if got := w.leaving(); (got == "one") != tc.evicted {
				t.Errorf("evicted %q", got)
			}
		})
	}
}

func pinned(node string) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{corev1.LabelHostname: node} }
}

func conditionOf(p *corev1.Pod, t corev1.PodConditionType) corev1.PodCondition {
	for _, c := range p.Status.Conditions {
		if c.Type == t {
			return c
		}
	}
	return corev1.PodCondition{Reason: fmt.Sprint("none of ", p.Status.Conditions)}
}

// An eviction that was not carried out, because the victim changed in the same moment, is decided anew.
func TestEvictionThatIsLost(t *testing.T) {
	w := newWorld(t)
	w.node("a")
	w.pod("low", asks("3"))
	w.settle()
	w.pod("high", asks("3"), important(10))
	w.loop = w.Loop(scheduler.New())
	plan := w.loop.Plan(w.Store.View(), fsm.Key{}, w.Now)
	ct.EditStatus(w.Cluster, "low", func(p *corev1.Pod) { p.Status.Phase = corev1.PodRunning })
	for _, err := range w.Writer.Write(t.Context(), "test", plan.Changes) {
		_ = err // the victim's deletion conflicts
	}
	w.settle()
	if got := w.leaving(); got != "low" {
		t.Errorf("evicted %q", got)
	}
}

// Among many nodes that could be emptied not all are looked at, but the one for which a budget was charged is.
func TestPreemptionAmongManyNodes(t *testing.T) {
	w := newWorld(t)
	for i := range 250 {
		name := fmt.Sprintf("n%03d", i)
		w.node(name)
		w.pod("low-"+name, asks("3"), app("db"), pinned(name))
	}
	w.settle()
	w.budget("db", 200)
	w.pod("high", asks("3"), important(10))
	w.loop.Step() // charges the budget
	w.node("a-first", func(n *corev1.Node) { n.Status.Capacity[corev1.ResourceCPU] = resource.MustParse("1") })
	w.settle()
	b := ct.Get[*policyv1.PodDisruptionBudget](w.Cluster, "db")
	if got := w.leaving(); len(strings.Fields(got)) != 1 || b.Status.DisruptionsAllowed != 199 {
		t.Errorf("evicted %q, and %d more may go", got, b.Status.DisruptionsAllowed)
	}
}
