package nodelifecycle_test

import (
	"context"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/nodelifecycle"
)

// world has the nodes n1 and n2, and a running pod on n1.
type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
	k    *ct.Kubelet
}

func newWorld(t *testing.T, tolerations ...corev1.Toleration) *world {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	c.Create(ct.Node("n1", 10, c.Now), ct.Node("n2", 10, c.Now))
	p := ct.Pod("p", nil)
	p.Spec.NodeName = "n1"
	p.Spec.Tolerations = tolerations
	c.Create(p)
	w := &world{c, t, c.Loop(newController(t)), c.Kubelet("")}
	w.k.Work()
	w.k.Slow = true
	w.settle()
	w.Now = w.Now.Add(time.Minute) // the leader is not new any more
	return w
}

// newController has witnesses that never answer.
func newController(t *testing.T) controllers.Controller {
	return nodelifecycle.New(t.Context(), noGossip{}, func(context.Context, string, string) bool { return false }, 2)
}

// noGossip has never seen an agent. TestOutages of package nodehealth runs this controller with the real detector.
type noGossip struct{}

func (noGossip) Agent(string) (bool, time.Time) { return false, time.Time{} }
func (noGossip) ImpairedAt() time.Time          { return time.Time{} }

func (w *world) settle() {
	w.t.Helper()
	w.Settle(w.k, w.loop)
	w.Idle(w.loop)
}

func (w *world) condition(node string, status corev1.ConditionStatus) {
	ct.EditStatus(w.Cluster, node, func(n *corev1.Node) { n.Status.Conditions[0].Status = status })
}

func (w *world) taint(added *metav1.Time) {
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: "lost", Effect: corev1.TaintEffectNoExecute, TimeAdded: added}}
	})
}

func (w *world) evicted() bool {
	return ct.Get[*corev1.Pod](w.Cluster, "p").DeletionTimestamp != nil
}

func tolerates(seconds *int64) corev1.Toleration {
	return corev1.Toleration{Key: "lost", Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute, TolerationSeconds: seconds}
}

func TestEvictsWhatDoesNotTolerate(t *testing.T) {
	w := newWorld(t)
	w.taint(ptr.To(metav1.NewTime(w.Now)))
	w.settle()
	if !w.evicted() {
		t.Fatal("the pod stays on a node that it does not tolerate")
	}
	events := ct.List[*corev1.Event](w.Cluster)
	if len(events) != 1 || events[0].Reason != "TaintManagerEviction" || events[0].Count != 1 {
		t.Errorf("events %v", events)
	}
	c := podutil.Condition(ct.Get[*corev1.Pod](w.Cluster, "p"), corev1.DisruptionTarget)
	if c == nil || c.Status != corev1.ConditionTrue || c.Reason != "DeletionByTaintManager" {
		t.Errorf("the DisruptionTarget condition is %v", c)
	}
}

// lostAgent has lost every agent at that time.
type lostAgent struct{ at time.Time }

func (l *lostAgent) Agent(string) (bool, time.Time) { return false, l.at }
func (*lostAgent) ImpairedAt() time.Time            { return time.Time{} }

func TestATolerationLastsItsFullTimeFromTheLoss(t *testing.T) {
	w := newWorld(t, tolerates(ptr.To[int64](2)))
	members := &lostAgent{}
	w.loop = w.Loop(nodelifecycle.New(t.Context(), members, nil, 2))
	w.settle()
	w.Now = w.Now.Add(time.Minute + 900*time.Millisecond)
	members.at = w.Now
	w.condition("n1", corev1.ConditionUnknown)
	w.taint(ptr.To(metav1.NewTime(w.Now.Truncate(time.Second))))
	w.settle()
	w.Now = w.Now.Add(1900 * time.Millisecond)
	w.settle()
	if w.evicted() {
		t.Fatal("evicted before the toleration has expired")
	}
	w.Now = w.Now.Add(100 * time.Millisecond)
	w.settle()
	if !w.evicted() {
		t.Fatal("not evicted in time")
	}
}

func TestTolerationSeconds(t *testing.T) {
	w := newWorld(t, tolerates(ptr.To[int64](60)), tolerates(ptr.To[int64](300)))
	w.taint(ptr.To(metav1.NewTime(w.Now)))
	w.settle()
	if at := w.loop.Next(); w.evicted() || !at.Equal(w.Now.Add(time.Minute)) {
		t.Fatalf("evicted: %t, looked at again at %v", w.evicted(), at)
	}
	w.Now = w.Now.Add(59 * time.Second)
	w.settle()
	if w.evicted() {
		t.Fatal("evicted a second too early")
	}
	w.Now = w.Now.Add(time.Second)
	w.settle()
	if !w.evicted() {
		t.Fatal("not evicted in time")
	}
}

func TestToleratesForEver(t *testing.T) {
	w := newWorld(t, tolerates(nil))
	w.taint(ptr.To(metav1.NewTime(w.Now)))
	w.Now = w.Now.Add(1000 * time.Hour)
	w.settle()
	if w.evicted() || !w.loop.Next().IsZero() {
		t.Error("evicted, or about to be")
	}
}

func TestTaintThatIsTakenBack(t *testing.T) {
	w := newWorld(t, tolerates(ptr.To[int64](60)))
	w.taint(ptr.To(metav1.NewTime(w.Now)))
	w.settle()
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) { n.Spec.Taints = nil })
	w.settle()
	w.Now = w.Now.Add(time.Hour)
	w.settle()
	if w.evicted() {
		t.Error("evicted for a taint that is gone")
	}
}

// A user's taint does not say since when it is there; the seconds must not have passed already.
func TestTaintWithoutATime(t *testing.T) {
	w := newWorld(t, tolerates(ptr.To[int64](60)))
	w.taint(nil)
	w.settle()
	if w.evicted() {
		t.Error("evicted at once in spite of 60 seconds")
	}
}

func TestNothingIsEvictedWhileNoNodeIsReady(t *testing.T) {
	w := newWorld(t)
	w.condition("n1", corev1.ConditionUnknown)
	w.condition("n2", corev1.ConditionUnknown)
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute}}
	})
	w.settle()
	if w.evicted() {
		t.Fatal("evicted although it is us who are cut off")
	}
	w.condition("n2", corev1.ConditionTrue) // says nothing of the pods on n1
	w.settle()
	w.Now = w.loop.Next()
	w.settle()
	if !w.evicted() {
		t.Fatal("forgotten when a node came back")
	}
}

func TestLostNodeTakesItsPodsOutOfService(t *testing.T) {
	w := newWorld(t)
	w.condition("n1", corev1.ConditionFalse)
	w.settle()
	if !podutil.Ready(ct.Get[*corev1.Pod](w.Cluster, "p")) {
		t.Fatal("contradicts an agent that lives")
	}
	w.condition("n1", corev1.ConditionUnknown)
	w.taint(ptr.To(metav1.NewTime(w.Now)))
	w.loop.Step()
	if w.loop.Errs != nil {
		t.Errorf("errors %v: one object is changed once in a plan", w.loop.Errs)
	}
	w.settle()
	if p := ct.Get[*corev1.Pod](w.Cluster, "p"); podutil.Ready(p) || p.DeletionTimestamp == nil {
		t.Error("still ready, or not evicted")
	}
}

// lose takes the node of a StatefulSet's pod away. fences is the node's annotation.
func lose(t *testing.T, fences string) *world {
	w := with(t, twoNodes, stateful)
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) { n.Annotations[fence.Annotation] = fences })
	w.loseNode()
	w.settle()
	return w
}

func (w *world) there() bool {
	_, there := ct.Find[*corev1.Pod](w.Cluster, "p")
	return there
}

// The name of a StatefulSet's pod is free when its node must have ended it, and not before.
func TestPodThatMustNotRunTwice(t *testing.T) {
	w := lose(t, "true")
	pod := ct.Get[*corev1.Pod](w.Cluster, "p")
	dead := w.Now.Add(fence.Dead(pod))
	if pod.DeletionTimestamp != nil || !w.loop.Next().Equal(dead) {
		t.Fatalf("deleted at %v, looked at again at %v, want %v", pod.DeletionTimestamp, w.loop.Next(), dead)
	}
	// Back, and lost again: what counted before is void, also if both come at once.
	w.Now = dead.Add(-time.Second)
	w.condition("n1", corev1.ConditionTrue)
	w.condition("n1", corev1.ConditionUnknown)
	w.settle()
	w.Now = dead
	w.settle()
	if !w.there() {
		t.Fatal("replaced while its node may run it")
	}
	w.Now = w.loop.Next()
	w.settle()
	if w.there() {
		t.Fatal("never replaced")
	}
}

// A new leader does not know what the one before has seen.
func TestANewLeaderCountsAnew(t *testing.T) {
	w := lose(t, "true")
	w.Now = w.loop.Next().Add(-time.Second)
	w.loop = w.Loop(newController(t))
	w.settle()
	w.Now = w.Now.Add(2 * time.Second)
	w.settle()
	if !w.there() {
		t.Error("replaced by a leader that has just begun")
	}
}

// Nobody knows whether a node ends its pods that does not say so.
func TestNodeThatDoesNotFence(t *testing.T) {
	w := lose(t, "")
	w.Now = w.Now.Add(time.Hour)
	w.settle()
	if !w.there() || !w.evicted() {
		t.Error("its pod is to be told to end, and to stay until it says that it has")
	}
}
