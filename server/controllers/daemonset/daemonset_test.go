package daemonset_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/daemonset"
	"github.com/holt-project/holt/server/scheduler"
)

var app = map[string]string{"app": "log"}

func logger(change ...func(*appsv1.DaemonSetSpec)) *appsv1.DaemonSet {
	ds := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: "log"}, Spec: appsv1.DaemonSetSpec{
		Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "v1")}}
	for _, f := range change {
		f(&ds.Spec)
	}
	return ds
}

func rolling(surge, unavailable int32) func(*appsv1.DaemonSetSpec) {
	return func(s *appsv1.DaemonSetSpec) {
		maxSurge := intstr.FromInt32(surge)
		maxUnavailable := intstr.FromInt32(unavailable)
		s.UpdateStrategy = appsv1.DaemonSetUpdateStrategy{Type: appsv1.RollingUpdateDaemonSetStrategyType,
			RollingUpdate: &appsv1.RollingUpdateDaemonSet{MaxSurge: &maxSurge, MaxUnavailable: &maxUnavailable}}
	}
}

// world is a cluster of nodes with a DaemonSet called log, its loop, the scheduler and a kubelet.
type world struct {
	*ct.Cluster
	t         ct.TB
	loop, sch *ct.Loop
	k         *ct.Kubelet
}

func newWorld(t ct.TB, nodes int, ds *appsv1.DaemonSet) *world {
	c := ct.New(t)
	c.Now = time.Now().Truncate(time.Second)
	w := &world{Cluster: c, t: t, k: c.Kubelet("")}
	for i := range nodes {
		w.node(fmt.Sprint("n", i))
	}
	c.Create(ds)
	w.loop = c.Loop(daemonset.New())
	w.sch = c.Loop(scheduler.New())
	return w
}

func (w *world) node(name string) {
	node := ct.Node(name, 10, w.Now)
	node.Status.Allocatable = node.Status.Capacity
	status := node.Status
	w.Create(node)
	ct.EditStatus(w.Cluster, name, func(n *corev1.Node) { n.Status = status })
}

func (w *world) settle() *world {
	w.t.Helper()
	w.Settle(w.k, w.loop, w.sch)
	return w
}

func (w *world) image(image string) {
	ct.Edit(w.Cluster, "log", func(ds *appsv1.DaemonSet) { ds.Spec.Template.Spec.Containers[0].Image = image })
}

// at shows the pods as node=image, in order; a pod that terminates has a minus, one that is not placed a question mark.
func (w *world) at() []string {
	out := []string{}
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		text := p.Spec.NodeName + "=" + p.Spec.Containers[0].Image
		if p.DeletionTimestamp != nil {
			text = "-" + text
		}
		out = append(out, text)
	}
	slices.Sort(out)
	return out
}

func (w *world) want(want ...string) {
	w.t.Helper()
	if diff := cmp.Diff(append([]string{}, want...), w.at()); diff != "" {
		w.t.Fatalf("%s", diff)
	}
}

func TestOnePodOnEachNode(t *testing.T) {
	w := newWorld(t, 3, logger()).settle()
	w.want("n0=v1", "n1=v1", "n2=v1")
	want := appsv1.DaemonSetStatus{DesiredNumberScheduled: 3, CurrentNumberScheduled: 3, NumberReady: 3, NumberAvailable: 3,
		UpdatedNumberScheduled: 3, ObservedGeneration: 1}
	if diff := cmp.Diff(want, ct.Get[*appsv1.DaemonSet](w.Cluster, "log").Status); diff != "" {
		t.Error(diff)
	}
	w.Idle(w.loop)
	w.node("n3")
	w.settle().want("n0=v1", "n1=v1", "n2=v1", "n3=v1")
	w.Delete(ct.List[*corev1.Pod](w.Cluster)[0])
	w.settle().want("n0=v1", "n1=v1", "n2=v1", "n3=v1")
}

func TestNodesThatFit(t *testing.T) {
	taint := func(key string, effect corev1.TaintEffect) func(*corev1.Node) {
		return func(n *corev1.Node) { n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: key, Effect: effect}) }
	}
	selecting := func(s *appsv1.DaemonSetSpec) { s.Template.Spec.NodeSelector = map[string]string{"disk": "ssd"} }
	cases := map[string]struct {
		spec          func(*appsv1.DaemonSetSpec)
		node          func(*corev1.Node)
		before, after bool // whether the node gets a pod, and whether one that runs before the node changes stays
	}{
		"unschedulable":     {node: func(n *corev1.Node) { n.Spec.Unschedulable = true }, before: true, after: true},
		"cordoned":          {node: taint(corev1.TaintNodeUnschedulable, corev1.TaintEffectNoSchedule), before: true, after: true},
		"unreachable":       {node: taint(corev1.TaintNodeUnreachable, corev1.TaintEffectNoExecute), before: true, after: true},
		"tainted":           {node: taint("gpu", corev1.TaintEffectNoSchedule), before: false, after: true},
		"tainted to be run": {node: taint("gpu", corev1.TaintEffectNoExecute), before: false, after: false},
		"preference":        {node: taint("gpu", corev1.TaintEffectPreferNoSchedule), before: true, after: true},
		"tolerated": {spec: func(s *appsv1.DaemonSetSpec) {
			s.Template.Spec.Tolerations = []corev1.Toleration{{Key: "gpu", Operator: corev1.TolerationOpExists}}
		}, node: taint("gpu", corev1.TaintEffectNoExecute), before: true, after: true},
		"another node": {spec: func(s *appsv1.DaemonSetSpec) { s.Template.Spec.NodeName = "other" }, before: false, after: false},
		"selector":     {spec: selecting, before: false, after: false},
		"selected":     {spec: selecting, node: func(n *corev1.Node) { n.Labels["disk"] = "ssd" }, before: true, after: true},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			spec := tc.spec
			change := tc.node
			if spec == nil {
				spec = func(*appsv1.DaemonSetSpec) {}
			}
			if change == nil {
				change = func(*corev1.Node) {}
			}
			w := newWorld(t, 1, logger(spec))
			ct.Edit(w.Cluster, "n0", change)
			w.loop.Step()
			w.loop.Step()
			if got := len(w.at()) == 1; got != tc.before {
				t.Errorf("pods %v on a node that is so", w.at())
			}
			w = newWorld(t, 1, logger(spec)).settle()
			ct.Edit(w.Cluster, "n0", change)
			w.settle()
			if got := len(w.at()) == 1; got != tc.after {
				t.Errorf("pods %v on a node that became so", w.at())
			}
		})
	}
}

func TestRollingUpdate(t *testing.T) {
	w := newWorld(t, 3, logger(rolling(0, 2))).settle()
	w.k.Sick["v2"] = true
	w.image("v2")
	w.settle().want("n0=v2", "n1=v2", "n2=v1")
	w.image("v3")
	w.settle().want("n0=v3", "n1=v3", "n2=v3")
	w.image("v1")
	w.settle().want("n0=v1", "n1=v1", "n2=v1")
	if n := len(ct.List[*appsv1.ControllerRevision](w.Cluster)); n != 3 {
		t.Errorf("%d revisions, want 3", n)
	}
	w.Idle(w.loop)
}

func TestRollbackLeavesWhatIsThere(t *testing.T) {
	w := newWorld(t, 3, logger(rolling(0, 1))).settle()
	uids := map[string]bool{}
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		uids[string(p.UID)] = true
	}
	w.k.Sick["bad"] = true
	w.image("bad")
	w.settle().want("n0=bad", "n1=v1", "n2=v1")
	w.image("v1")
	w.settle().want("n0=v1", "n1=v1", "n2=v1")
	kept := 0
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if uids[string(p.UID)] {
			kept++
		}
	}
	if kept != 2 {
		t.Errorf("%d pods were left alone, want 2", kept)
	}
}

func TestSurge(t *testing.T) {
	w := newWorld(t, 3, logger(rolling(1, 0))).settle()
	w.k.Sick["v2"] = true
	w.image("v2")
	w.settle().want("n0=v1", "n0=v2", "n1=v1", "n2=v1")
	w.image("v3")
	w.settle().want("n0=v3", "n1=v3", "n2=v3")
}

func TestOnDelete(t *testing.T) {
	w := newWorld(t, 2, logger(func(s *appsv1.DaemonSetSpec) { s.UpdateStrategy.Type = appsv1.OnDeleteDaemonSetStrategyType })).settle()
	w.image("v2")
	w.settle().want("n0=v1", "n1=v1")
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if p.Spec.NodeName == "n1" {
			w.Delete(p)
		}
	}
	w.settle().want("n0=v1", "n1=v2")
}

func TestFailedPodsAreReplacedAfterAWhile(t *testing.T) {
	w := newWorld(t, 1, logger()).settle()
	first := ct.List[*corev1.Pod](w.Cluster)[0]
	ct.EditStatus(w.Cluster, first.Name, func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed })
	w.settle()
	if ct.List[*corev1.Pod](w.Cluster)[0].UID != first.UID {
		t.Fatal("replaced at once")
	}
	w.Now = w.loop.Next()
	w.settle().want("n0=v1")
	if ct.List[*corev1.Pod](w.Cluster)[0].UID == first.UID {
		t.Error("not replaced")
	}
}

func TestPodsOfNodesThatAreGone(t *testing.T) {
	w := newWorld(t, 2, logger())
	w.loop.Step()
	w.loop.Step() // the pods are made, and wait for the scheduler
	w.Delete(ct.Get[*corev1.Node](w.Cluster, "n1"))
	w.settle().want("n0=v1")
}

// Whatever nodes, users and the order of steps do: never two pods of one template on a node, never fewer that serve
// than the update allows by its own doing, and one on each node in the end.
func TestProperty(t *testing.T) {
	testkit.WithoutRace(t)
	rapid.Check(t, func(rt *rapid.T) {
		surge := rapid.Int32Range(0, 2).Draw(rt, "surge")
		unavailable := int32(0)
		if surge == 0 {
			unavailable = rapid.Int32Range(1, 3).Draw(rt, "unavailable")
		}
		w := newWorld(rt, rapid.IntRange(1, 5).Draw(rt, "nodes"), logger(rolling(surge, unavailable)))
		w.settle()
		serving := func() (n int32) {
			for _, p := range ct.List[*corev1.Pod](w.Cluster) {
				if podutil.Active(p) && podutil.Ready(p) {
					n++
				}
			}
			return n
		}
		rt.Repeat(map[string]func(*rapid.T){
			"daemonset": func(rt *rapid.T) {
				before := serving()
				w.loop.Step()
				after := serving()
				nodes := int32(len(ct.List[*corev1.Node](w.Cluster)))
				if after < before && after < nodes-unavailable {
					rt.Fatalf("%d pods serve of %d, and before %d", after, nodes, before)
				}
			},
			"scheduler": func(*rapid.T) { w.sch.Step() },
			"kubelet": func(rt *rapid.T) {
				if all := ct.List[*corev1.Pod](w.Cluster); len(all) > 0 {
					w.k.Turn(all[rapid.IntRange(0, len(all)-1).Draw(rt, "pod")])
				}
			},
			"template": func(rt *rapid.T) { w.image(rapid.SampledFrom([]string{"v1", "v2"}).Draw(rt, "image")) },
			"": func(rt *rapid.T) {
				seen := map[string]bool{}
				for _, p := range ct.List[*corev1.Pod](w.Cluster) {
					key := p.Spec.NodeName + " " + p.Labels["controller-revision-hash"]
					if podutil.Active(p) && p.Spec.NodeName != "" {
						if seen[key] {
							rt.Fatalf("two pods of one template: %v", w.at())
						}
						seen[key] = true
					}
				}
			},
		})
		w.settle()
		image := ct.Get[*appsv1.DaemonSet](w.Cluster, "log").Spec.Template.Spec.Containers[0].Image
		var want []string
		for _, n := range ct.List[*corev1.Node](w.Cluster) {
			want = append(want, n.Name+"="+image)
		}
		w.want(want...)
		w.Idle(w.loop)
	})
}

func TestATakenNameDoesNotLiftTheBurstLimit(t *testing.T) {
	const burst = 250
	w := newWorld(t, burst+10, logger())
	w.loop.Step() // stores the ControllerRevision, and creates no pod yet

	// Take the name that the next plan generates for its last pod. Creating this pod raises the revision by one.
	ds := ct.Get[*appsv1.DaemonSet](w.Cluster, "log")
	revision := w.Store.View().Revision() + 1
	name := controllers.GeneratedName(metav1.OwnerReference{Name: ds.Name, UID: ds.UID}, revision, burst-1)
	w.Create(ct.Pod(name, nil))
	if got := w.Store.View().Revision(); got != revision {
		t.Fatalf("the revision is %d, want %d", got, revision)
	}

	created := 0
	for _, change := range w.loop.Step() {
		if change.Verb == controllers.Create && change.Resource == "pods" {
			created++
		}
	}
	if created != burst {
		t.Errorf("one plan created %d pods, want %d", created, burst)
	}
}
