package disruption_test

import (
	"fmt"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/disruption"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/objects/pdb"
)

var app = map[string]string{"app": "web"}

func guard(change func(*policyv1.PodDisruptionBudgetSpec)) *policyv1.PodDisruptionBudget {
	b := &policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Name: "guard"},
		Spec: policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{MatchLabels: app}}}
	change(&b.Spec)
	return b
}

func atLeast(v intstr.IntOrString) func(*policyv1.PodDisruptionBudgetSpec) {
	return func(s *policyv1.PodDisruptionBudgetSpec) { s.MinAvailable = &v }
}

func atMost(v intstr.IntOrString) func(*policyv1.PodDisruptionBudgetSpec) {
	return func(s *policyv1.PodDisruptionBudgetSpec) { s.MaxUnavailable = &v }
}

func get(c *ct.Cluster) *policyv1.PodDisruptionBudget {
	return ct.Get[*policyv1.PodDisruptionBudget](c, "guard")
}

// Ten pods of a Deployment, of which some are not ready.
func TestCounts(t *testing.T) {
	for name, tc := range map[string]struct {
		spec                               func(*policyv1.PodDisruptionBudgetSpec)
		sick                               int
		expected, healthy, desired, allows int32
	}{
		"number":             {atLeast(intstr.FromInt32(8)), 0, 10, 10, 8, 2},
		"number, sick":       {atLeast(intstr.FromInt32(8)), 3, 10, 7, 8, 0},
		"share":              {atLeast(intstr.FromString("75%")), 0, 10, 10, 8, 2}, // rounded up
		"unavailable":        {atMost(intstr.FromInt32(3)), 1, 10, 9, 7, 2},
		"share unavailable":  {atMost(intstr.FromString("25%")), 0, 10, 10, 7, 3},
		"more than there is": {atMost(intstr.FromInt32(30)), 0, 10, 10, 0, 10},
		"none":               {atMost(intstr.FromInt32(0)), 0, 10, 10, 10, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := ct.New(t)
			c.Now = time.Now().Truncate(time.Second)
			c.Create(guard(tc.spec), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.DeploymentSpec{
				Replicas: ptr.To[int32](10), Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "v1")}})
			loop := c.Loop(disruption.New(c.Kinds))
			c.Settle(c.Kubelet("n1"), c.Loop(deployment.New()), c.Loop(replicaset.New()), loop)
			for _, p := range ct.List[*corev1.Pod](c)[:tc.sick] {
				ct.EditStatus(c, p.Name, func(p *corev1.Pod) { ct.SetReady(p, false, c.Now) })
			}
			c.Settle(nil, loop)
			s := get(c).Status
			if s.ExpectedPods != tc.expected || s.CurrentHealthy != tc.healthy || s.DesiredHealthy != tc.desired || s.DisruptionsAllowed != tc.allows || s.ObservedGeneration != 1 {
				t.Errorf("status %+v", s)
			}
			if cond := meta.IsStatusConditionTrue(s.Conditions, policyv1.DisruptionAllowedCondition); cond != (tc.allows > 0) {
				t.Errorf("conditions %+v", s.Conditions)
			}
			c.Idle(loop)
		})
	}
}

func TestAFinishedReplicaIsNotExpected(t *testing.T) {
	c := ct.New(t)
	c.Create(guard(atMost(intstr.FromInt32(1))), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.DeploymentSpec{
		Replicas: ptr.To[int32](3), Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "v1")}})
	settle := func() {
		c.Settle(c.Kubelet("n1"), c.Loop(deployment.New()), c.Loop(replicaset.New()), c.Loop(disruption.New(c.Kinds)))
	}
	settle()
	ct.Edit(c, ct.List[*appsv1.ReplicaSet](c)[0].Name, func(rs *appsv1.ReplicaSet) {
		rs.Annotations[composepod.FinishedReplicasAnnotation] = "a-pod-that-is-gone"
	})
	settle()
	if s := get(c).Status; s.ExpectedPods != 2 || s.CurrentHealthy != 2 || s.DisruptionsAllowed != 1 {
		t.Errorf("status %+v", s)
	}
}

func ready(c *ct.Cluster, names ...string) {
	for _, name := range names {
		p := ct.Pod(name, app)
		p.Spec.NodeName = "n1"
		c.Create(p)
		ct.EditStatus(c, name, func(p *corev1.Pod) {
			p.Status.Phase = corev1.PodRunning
			ct.SetReady(p, true, c.Time())
		})
	}
}

// A budget that cannot be counted allows nothing, and says why.
func TestWhatCannotBeCounted(t *testing.T) {
	c := ct.New(t)
	c.Create(guard(atMost(intstr.FromInt32(1))))
	owned := ct.Pod("a", app)
	owned.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: "d", UID: "u", Controller: ptr.To(true)}}
	c.Create(owned)
	loop := c.Loop(disruption.New(c.Kinds))
	c.Settle(nil, loop)
	s := get(c).Status
	if cond := meta.FindStatusCondition(s.Conditions, policyv1.DisruptionAllowedCondition); s.DisruptionsAllowed != 0 || cond == nil || cond.Reason != policyv1.SyncFailedReason {
		t.Errorf("status %+v", s)
	}
	c.Idle(loop)
}

// What was paid for counts as lost: until the pod goes, or for two minutes.
func TestPaidEvictions(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	c.Create(guard(atLeast(intstr.FromInt32(1))))
	ready(c, "a", "b", "c")
	loop := c.Loop(disruption.New(c.Kinds))
	c.Settle(nil, loop)
	c.Now = c.Now.Add(time.Second)
	for _, name := range []string{"a", "b"} {
		ct.EditStatus(c, "guard", func(b *policyv1.PodDisruptionBudget) {
			if err := pdb.Spend(b, ct.Pod(name, nil), c.Now); err != nil {
				t.Fatal(err)
			}
		})
	}
	c.Settle(nil, loop)
	want := func(allows int32, pending int) {
		t.Helper()
		if s := get(c).Status; s.DisruptionsAllowed != allows || len(s.DisruptedPods) != pending {
			t.Fatalf("status %+v, want %d allowed and %d pending", s, allows, pending)
		}
	}
	want(0, 2)
	c.Delete(ct.Get[*corev1.Pod](c, "a"))
	c.Settle(nil, loop)
	want(0, 1)
	c.Now = loop.Next()
	c.Settle(nil, loop)
	want(1, 0) // b did not go
}

func TestSpend(t *testing.T) {
	b := guard(atLeast(intstr.FromInt32(1)))
	b.Generation = 2
	b.Status.DisruptionsAllowed = 1
	if err := pdb.Spend(b, ct.Pod("a", nil), time.Now()); err == nil {
		t.Error("spent before it was counted")
	}
	b.Status.ObservedGeneration = 2
	if err := pdb.Spend(b, ct.Pod("a", nil), time.Now()); err != nil || b.Status.DisruptionsAllowed != 0 || len(b.Status.DisruptedPods) != 1 {
		t.Errorf("%v, %+v", err, b.Status)
	}
	if err := pdb.Spend(b, ct.Pod("b", nil), time.Now()); err == nil || b.Status.DisruptionsAllowed != 0 {
		t.Errorf("spent what is not there: %+v", b.Status)
	}
}

// Nobody disrupted the pod: after two minutes nothing says so any more.
func TestStaleCondition(t *testing.T) {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	ready(c, "a")
	ct.EditStatus(c, "a", func(p *corev1.Pod) {
		p.Status.Conditions = append(p.Status.Conditions, corev1.PodCondition{Type: corev1.DisruptionTarget,
			Status: corev1.ConditionTrue, Reason: "PreemptionByScheduler", LastTransitionTime: metav1.NewTime(c.Now)})
	})
	l := c.Loop(disruption.New(c.Kinds))
	c.Settle(nil, l)
	if at := l.Next(); !at.Equal(c.Now.Add(2 * time.Minute)) {
		t.Fatalf("planned again at %v, now is %v", at, c.Now)
	}
	c.Now = l.Next()
	c.Settle(nil, l)
	for _, cond := range ct.Get[*corev1.Pod](c, "a").Status.Conditions {
		if cond.Type == corev1.DisruptionTarget && cond.Status != corev1.ConditionFalse {
			t.Error(fmt.Sprint(cond))
		}
	}
}
