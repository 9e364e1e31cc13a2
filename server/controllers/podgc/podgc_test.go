package podgc_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/podrules/podutil"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/podgc"
)

// world has the nodes n1 and n2, and a running pod on n1 that a finalizer holds.
type world struct {
	*ct.Cluster
	t    *testing.T
	loop *ct.Loop
}

func newWorld(t *testing.T, threshold int) *world {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	c.Create(ct.Node("n1", 10, c.Now), ct.Node("n2", 10, c.Now))
	p := ct.Pod("p", nil)
	p.Spec.NodeName = "n1"
	p.Finalizers = []string{"example.com/hold"}
	c.Create(p)
	c.Kubelet("").Work()
	w := &world{c, t, c.Loop(podgc.New(threshold))}
	w.settle()
	return w
}

func (w *world) settle() {
	w.t.Helper()
	w.Settle(nil, w.loop)
	w.Idle(w.loop)
}

// is checks how the pod is, and that it goes once nothing holds it.
func (w *world) failedAndGone(name string) *corev1.Pod {
	w.t.Helper()
	w.settle()
	p := ct.Get[*corev1.Pod](w.Cluster, name)
	if p.Status.Phase != corev1.PodFailed || p.DeletionTimestamp == nil || *p.DeletionGracePeriodSeconds != 0 {
		w.t.Fatalf("phase %s, deleted %v", p.Status.Phase, p.DeletionTimestamp)
	}
	ct.Edit(w.Cluster, name, func(p *corev1.Pod) { p.Finalizers = nil })
	w.settle()
	if _, there := ct.Find[*corev1.Pod](w.Cluster, name); there {
		w.t.Fatal("the pod is still there")
	}
	return p
}

func TestPodOfANodeThatIsGone(t *testing.T) {
	w := newWorld(t, 0)
	w.Delete(ct.Get[*corev1.Node](w.Cluster, "n1"))
	p := w.failedAndGone("p")
	if c := podutil.Condition(p, corev1.DisruptionTarget); c == nil || c.Reason != "DeletionByPodGC" {
		t.Errorf("condition %v", c)
	}
}

// The machine of a Node that was deleted may be there still, and end a pod that must not run twice only after its term.
func TestPodThatMustNotRunTwiceOfANodeThatIsGone(t *testing.T) {
	w := newWorld(t, 0)
	ct.Edit(w.Cluster, "p", func(p *corev1.Pod) {
		p.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: "db", UID: "db", Controller: ptr.To(true)}}
	})
	w.Delete(ct.Get[*corev1.Node](w.Cluster, "n1"))
	w.settle()
	w.Now = w.Now.Add(10 * time.Second)
	w.Create(ct.Node("n1", 10, w.Now)) // the agent registers again, and gets a permit
	w.Delete(ct.Get[*corev1.Node](w.Cluster, "n1"))
	w.settle()
	w.Now = w.Now.Add(10 * time.Second)
	w.settle()
	pod := ct.Get[*corev1.Pod](w.Cluster, "p")
	if pod.DeletionTimestamp != nil || pod.Status.Phase != corev1.PodRunning {
		t.Fatal("its name is free already")
	}
	w.Now = w.Now.Add(fence.Dead(pod))
	w.failedAndGone("p")
}

func TestNewPodWaitsForTheNodeThatItNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // writes get their timestamps from the clock
		w := newWorld(t, 0)
		for _, name := range []string{"late", "never"} {
			p := ct.Pod(name, nil)
			p.Spec.NodeName = name
			p.Finalizers = []string{"example.com/hold"}
			w.Create(p)
		}
		w.Now = w.Now.Add(39 * time.Second)
		w.Idle(w.loop)
		w.Create(ct.Node("late", 10, w.Now))
		w.Now = w.Now.Add(time.Second)
		w.failedAndGone("never")
		if p := ct.Get[*corev1.Pod](w.Cluster, "late"); p.Status.Phase != corev1.PodPending {
			t.Errorf("the pod of the late node is %s", p.Status.Phase)
		}
	})
}

func TestPodThatNobodyRan(t *testing.T) {
	w := newWorld(t, 0)
	p := ct.Pod("unbound", nil)
	p.Finalizers = []string{"example.com/hold"}
	w.Create(p)
	w.settle()
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "unbound"))
	w.failedAndGone("unbound")
}

func TestOutOfService(t *testing.T) {
	w := newWorld(t, 0)
	ct.Edit(w.Cluster, "n1", func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeOutOfService, Effect: corev1.TaintEffectNoExecute}}
	})
	w.Delete(ct.Get[*corev1.Pod](w.Cluster, "p"))
	w.settle()
	if ct.Get[*corev1.Pod](w.Cluster, "p").Status.Phase != corev1.PodRunning {
		t.Fatal("the node says that it is ready")
	}
	ct.EditStatus(w.Cluster, "n1", func(n *corev1.Node) { n.Status.Conditions[0].Status = corev1.ConditionUnknown })
	w.failedAndGone("p")
}

func TestKeepsTheYoungestThatEnded(t *testing.T) {
	w := newWorld(t, 2)
	for i, reason := range []string{"", "", "Evicted", ""} {
		p := ct.Pod(fmt.Sprintf("p%d", i), nil)
		p.Spec.NodeName = "n2"
		w.Create(p)
		ct.EditStatus(w.Cluster, p.Name, func(p *corev1.Pod) {
			p.Status.Phase = corev1.PodFailed
			p.Status.Reason = reason
		})
	}
	w.Now = w.loop.Next()
	w.settle()
	for name, want := range map[string]bool{"p": true, "p0": false, "p1": true, "p2": false, "p3": true} {
		if _, there := ct.Find[*corev1.Pod](w.Cluster, name); there != want {
			t.Errorf("pod %s is there: %t", name, there)
		}
	}
}

func TestOneNamespaceDoesNotPushOutTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		c.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "busy"}})
		for _, key := range strings.Fields("default/a busy/b busy/c busy/d busy/e") {
			pod := ct.Pod("", nil)
			pod.Namespace, pod.Name, _ = strings.Cut(key, "/")
			pod.CreationTimestamp = metav1.Now()
			pod.Status.Phase = corev1.PodSucceeded
			c.Put(pod)
			time.Sleep(time.Second)
		}
		c.Settle(nil, c.Loop(podgc.New(3)))
		var left []string
		for o := range c.Store.View().List("pods", "") {
			left = append(left, o.Name)
		}
		if got := strings.Join(left, " "); got != "d e a" {
			t.Errorf("the pods %s are left", got)
		}
	})
}
