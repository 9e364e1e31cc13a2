package nodelifecycle_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/disruption"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/objects/quota"
	"github.com/holt-project/holt/server/scheduler"
)

func web(replicas int32) *appsv1.Deployment {
	labels := map[string]string{"app": "web"}
	return &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.DeploymentSpec{
		Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}}
}

// app runs one Deployment on the nodes a, b and c, with the real controllers and the real scheduler, in virtual time.
type app struct {
	*ct.Cluster
	t       *testing.T
	fail    ct.TB
	kubelet *ct.Kubelet
	loops   []*ct.Loop
	lost    map[string]bool
	// reject is one more admission step for pods. It may be nil.
	reject func() error
}

func newApp(t *testing.T, fail ct.TB, d *appsv1.Deployment) *app {
	a := &app{Cluster: ct.New(fail), t: t, fail: fail, lost: map[string]bool{}}
	a.kubelet = a.Kubelet("")
	a.Reject = func(obj fsm.Value) error {
		pod, isPod := obj.(*corev1.Pod)
		if !isPod {
			return nil
		}
		admitted(a.Cluster, pod)
		if a.reject == nil {
			return nil
		}
		return a.reject()
	}
	a.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}}, features.List(features.StandIns))
	for _, name := range []string{"a", "b", "c"} {
		node := ct.Node(name, 20, time.Now())
		node.Status.Allocatable = node.Status.Capacity
		a.Put(node)
	}
	a.Create(d)
	a.elect()
	a.run(time.Minute)
	return a
}

func scenario(t *testing.T, name string, d *appsv1.Deployment, run func(*app)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { run(newApp(t, t, d)) }) })
}

func (a *app) elect() {
	a.loops = a.Loops(newController(a.t), deployment.New(), replicaset.New(), disruption.New(a.Kinds), scheduler.New())
}

// settle steps everything until nothing is written. The agents of lost nodes do nothing.
func (a *app) settle() {
	for revision := uint64(0); revision != a.Store.View().Revision(); {
		revision = a.Store.View().Revision()
		for _, loop := range a.loops {
			loop.Step()
		}
		for _, pod := range a.pods() {
			if !a.lost[pod.Spec.NodeName] {
				a.kubelet.Turn(pod)
			}
		}
	}
}

func (a *app) run(d time.Duration) {
	const steps = 10
	a.settle()
	for range steps {
		time.Sleep(d / steps)
		a.settle()
	}
}

func (a *app) pods() []*corev1.Pod { return ct.List[*corev1.Pod](a.Cluster) }

// setLost does to a node what package nodehealth and the node's agent do.
func (a *app) setLost(name string, isLost bool) {
	a.lost[name] = isLost
	node := ct.Get[*corev1.Node](a.Cluster, name)
	node.Spec.Taints = nil
	node.Status.Conditions[0] = corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}
	if isLost {
		node.Status.Conditions[0].Status = corev1.ConditionUnknown
		node.Spec.Taints = []corev1.Taint{{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoSchedule},
			{Key: corev1.TaintNodeUnreachable, Effect: corev1.TaintEffectNoExecute, TimeAdded: new(metav1.Now())}}
	}
	a.Put(node)
}

// bringBack returns a node whose pods are still running.
func (a *app) bringBack(node string) {
	a.setLost(node, false)
	for _, pod := range a.pods() {
		if pod.Spec.NodeName == node && pod.Status.PodIP != "" {
			ct.EditStatus(a.Cluster, pod.Name, func(p *corev1.Pod) { ct.SetReady(p, true, time.Now()) })
		}
	}
	a.settle()
}

func (a *app) lose(node string) {
	a.setLost(node, true)
	a.settle()
}

func (a *app) activeNames() (names []string) {
	for _, pod := range a.pods() {
		if podutil.Active(pod) {
			names = append(names, pod.Name)
		}
	}
	return names
}

// expect checks the number of active pods on each node, and the Deployment's replicas and available replicas.
func (a *app) expect(want string) {
	a.fail.Helper()
	counts := map[string]int{}
	for _, pod := range a.pods() {
		if podutil.Active(pod) {
			counts[pod.Spec.NodeName]++
		}
	}
	var got strings.Builder
	for _, node := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&got, "%s=%d ", node, counts[node])
	}
	status := ct.Get[*appsv1.Deployment](a.Cluster, "web").Status
	fmt.Fprintf(&got, "%d/%d", status.AvailableReplicas, status.Replicas)
	if got.String() != want {
		a.fail.Fatalf("the app is at %q, want %q", got.String(), want)
	}
}

func (a *app) expectPods(want []string) {
	a.fail.Helper()
	if got := a.activeNames(); !slices.Equal(got, want) {
		a.fail.Fatalf("the pods are %v, want %v", got, want)
	}
}

func (a *app) edit(change func(*appsv1.Deployment)) {
	ct.Edit(a.Cluster, "web", change)
	a.settle()
}

func withPod(d *appsv1.Deployment, give trait) *appsv1.Deployment {
	pod := &corev1.Pod{Spec: d.Spec.Template.Spec}
	give(nil, pod)
	d.Spec.Template.Spec = pod.Spec
	return d
}

func TestStandIns(t *testing.T) {
	scenario(t, "the original stays if its node returns", web(3), func(a *app) {
		before := a.activeNames()
		a.lose("a")
		a.expect("a=1 b=2 c=1 3/3")
		a.run(299 * time.Second)
		a.elect()
		a.bringBack("a")
		a.expectPods(before)
		a.Idle(a.loops...)
	})
	scenario(t, "the stand-in stays after 300 s", web(3), func(a *app) {
		a.lose("a")
		a.run(300 * time.Second)
		a.expect("b=2 c=1 3/3")
		after := a.activeNames()
		a.bringBack("a")
		a.expectPods(after)
	})
	scenario(t, "a stand-in gets a stand-in", web(1), func(a *app) {
		before := a.activeNames()
		a.lose("a")
		a.run(time.Second) // creation times have whole seconds
		a.lose("b")
		a.expect("a=1 b=1 c=1 1/1")
		a.bringBack("b")
		a.expect("a=1 b=1 1/1")
		a.bringBack("a")
		a.expectPods(before)
	})
	scenario(t, "an original that does not recover", web(1), func(a *app) {
		a.lose("a")
		a.run(200 * time.Second)
		a.setLost("a", false)
		a.run(299 * time.Second)
		a.expect("a=1 b=1 1/1")
		a.run(2 * time.Second)
		a.expect("b=1 1/1")
	})
	scenario(t, "neither pod becomes ready", web(1), func(a *app) {
		before := a.activeNames()
		a.kubelet.Sick["app"] = true
		a.lose("a")
		a.setLost("a", false)
		a.run(301 * time.Second)
		a.expectPods(before)
	})
	slow := web(1)
	slow.Spec.MinReadySeconds = 30
	scenario(t, "minReadySeconds", slow, func(a *app) {
		a.lose("a")
		a.run(time.Minute)
		a.bringBack("a")
		a.expect("a=1 b=1 1/1")
		a.run(30 * time.Second)
		a.expect("a=1 1/1")
	})
	scenario(t, "an own toleration", withPod(web(1), tolerating(20)), func(a *app) {
		a.lose("a")
		a.run(19 * time.Second)
		a.expect("a=1 b=1 1/1")
		a.run(time.Second)
		a.expect("b=1 1/1")
	})
	tolerateAll := func(_ *ct.Cluster, p *corev1.Pod) {
		p.Spec.Tolerations = []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	}
	scenario(t, "a pod that tolerates everything", withPod(web(1), tolerateAll), func(a *app) {
		a.lose("a")
		a.run(time.Hour)
		a.expect("a=1 0/1")
	})
	patient := withPod(web(1), tolerating(0))
	patient.Spec.Template.Spec.Tolerations[0].TolerationSeconds = nil
	scenario(t, "a pod that tolerates the loss forever", patient, func(a *app) {
		a.lose("a")
		a.run(time.Hour)
		a.expect("a=1 0/1")
	})
	tight := web(1)
	tight.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(0)), MaxUnavailable: new(intstr.FromInt32(1))}
	scenario(t, "a Deployment that may not surge", tight, func(a *app) {
		a.lose("a")
		a.run(2 * time.Second)
		a.expect("b=1 1/1")
	})
	copied := web(2)
	copied.Spec.Template.Annotations = map[string]string{podmove.ReplacesAnnotation: "x", podmove.MoveAnnotation: "{}"}
	scenario(t, "a template that was copied from a pod", copied, func(a *app) { a.expect("a=1 b=1 2/2") })
}

func TestStandInsCountInPlaceOfTheirOriginals(t *testing.T) {
	scenario(t, "scaling", web(6), func(a *app) {
		a.lose("a")
		a.expect("a=2 b=3 c=3 6/6")
		a.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(8)) })
		a.expect("a=2 b=4 c=4 8/8")
		a.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(0)) })
		a.expect("0/0")
	})
	scenario(t, "a rollout", web(3), func(a *app) {
		a.lose("a")
		a.kubelet.Sick["next"] = true
		a.edit(func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "next" })
		a.expect("a=1 b=2 c=2 3/4")
		a.edit(func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "fixed" })
		if names := a.activeNames(); len(names) != 3 || ct.Get[*appsv1.Deployment](a.Cluster, "web").Status.UpdatedReplicas != 3 {
			a.t.Errorf("the rollout has ended with the pods %v", names)
		}
	})
	scenario(t, "a budget", web(3), func(a *app) {
		a.Create(&policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Name: "web"},
			Spec: policyv1.PodDisruptionBudgetSpec{MinAvailable: new(intstr.FromInt32(3)), Selector: web(1).Spec.Selector}})
		ct.Edit(a.Cluster, "a", func(n *corev1.Node) { n.Spec.Unschedulable = true })
		a.startDrainOf("a")
		a.expect("a=1 b=2 c=1 3/3")
		s := ct.Get[*policyv1.PodDisruptionBudget](a.Cluster, "web").Status
		if s.CurrentHealthy != 3 || s.ExpectedPods != 3 || s.DisruptionsAllowed != 0 {
			a.t.Errorf("the budget's status is %+v", s)
		}
	})
	zonal := web(2)
	zonal.Spec.Template.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{MaxSkew: 1, TopologyKey: corev1.LabelTopologyZone,
		WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: zonal.Spec.Selector}}
	scenario(t, "a spread constraint", zonal, func(a *app) {
		for node, zone := range map[string]string{"a": "x", "b": "y", "c": "x"} {
			ct.Edit(a.Cluster, node, func(n *corev1.Node) { n.Labels[corev1.LabelTopologyZone] = zone })
		}
		a.run(time.Minute)
		a.expect("a=1 b=1 2/2")
		a.lose("b")
		a.expect("=1 a=1 b=1 1/2") // a second pod in zone x would exceed the skew once the original is gone
	})
}

// The original may still be running, so a rule that forbids a second pod in its zone holds.
func TestAStandInObeysRequiredAntiAffinity(t *testing.T) {
	d := web(1)
	d.Spec.Template.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{TopologyKey: corev1.LabelTopologyZone, LabelSelector: d.Spec.Selector}}}}
	scenario(t, "one zone", d, func(a *app) {
		for _, node := range []string{"a", "b", "c"} {
			ct.Edit(a.Cluster, node, func(n *corev1.Node) { n.Labels[corev1.LabelTopologyZone] = "x" })
		}
		original := a.activeNames()[0]
		a.lose("a")
		a.expect("=1 a=1 0/1")
		v := a.Store.View()
		help := scheduler.Explain(v, podmove.StandInOf(v, ct.Get[*corev1.Pod](a.Cluster, original))).Help
		if !strings.Contains(strings.Join(help, " "), corev1.TaintNodeOutOfService) {
			a.t.Errorf("the advice is %q", help)
		}
	})
}

func (a *app) startDrainOf(node string) {
	for _, pod := range a.pods() {
		if pod.Spec.NodeName == node {
			ct.Edit(a.Cluster, pod.Name, func(p *corev1.Pod) { *p = *podmove.Start(p, podmove.Drain, time.Now()) })
		}
	}
	a.settle()
}

func TestAnAbandonedDrainKeepsItsPod(t *testing.T) {
	for name, abandon := range map[string]func(*app){
		"uncordoned": func(a *app) { ct.Edit(a.Cluster, "a", func(n *corev1.Node) { n.Spec.Unschedulable = false }) },
		"timed out":  func(*app) { time.Sleep(podmove.Timeout) },
	} {
		scenario(t, name, web(1), func(a *app) {
			before := a.activeNames()
			ct.Edit(a.Cluster, "a", func(n *corev1.Node) { n.Spec.Unschedulable = true })
			a.startDrainOf("a")
			a.expect("a=1 b=1 1/1")
			abandon(a)
			a.settle()
			a.expectPods(before)
		})
	}
}

func TestOnlyAFullQuotaEvictsAnOriginalEarly(t *testing.T) {
	forbidden := apierrors.NewForbidden(corev1.Resource("pods"), "", errors.New("no"))
	full := fmt.Errorf("%w: %w", forbidden, quota.ErrExceeded)
	for name, c := range map[string]struct {
		deployment *appsv1.Deployment
		rejection  error
		want       string
	}{
		"a quota":           {web(1), full, "0/0"},
		"with an emptyDir":  {withPod(web(1), emptyDir), full, "a=1 0/1"},
		"an own toleration": {withPod(web(1), tolerating(60)), full, "a=1 0/1"},
		"a webhook":         {web(1), forbidden, "a=1 0/1"},
	} {
		scenario(t, name, c.deployment, func(a *app) {
			a.reject = func() error { return c.rejection }
			a.setLost("a", true)
			for range 10 { // the rejections keep writing Events, so the cluster does not settle
				for _, loop := range a.loops {
					loop.Step()
				}
				time.Sleep(time.Second)
			}
			a.expect(c.want)
			if len(a.pods()) != len(a.activeNames()) {
				t.Error("the evicted pod still takes up the quota")
			}
		})
	}
}

func TestARecreateUpdateWaitsForALostNodeOnlyIfThatHelps(t *testing.T) {
	for name, c := range map[string]struct {
		nodeSelector map[string]string
		want         string
	}{
		"movable": {nil, "b=1 1/1"},
		"pinned":  {map[string]string{corev1.LabelHostname: "a"}, "0/0"},
	} {
		d := web(1)
		d.Spec.Strategy.Type = appsv1.RecreateDeploymentStrategyType
		d.Spec.Template.Spec.NodeSelector = c.nodeSelector
		scenario(t, name, d, func(a *app) {
			a.expect("a=1 1/1")
			a.lose("a")
			a.edit(func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "next" })
			a.run(299 * time.Second)
			a.expect("0/0")
			a.run(20 * time.Second)
			a.expect(c.want)
		})
	}
}

// Whatever happens in between, the Deployment ends with exactly its replicas.
func TestFlappingNodesLeaveNoExtraPods(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		rapid.SyncTest(rt, func(rt *rapid.T) {
			a := newApp(t, rt, web(3))
			nodes := rapid.SampledFrom([]string{"a", "b", "c"})
			for range rapid.IntRange(1, 12).Draw(rt, "events") {
				switch rapid.IntRange(0, 6).Draw(rt, "event") {
				case 0, 1:
					a.lose(nodes.Draw(rt, "lost"))
				case 2:
					a.bringBack(nodes.Draw(rt, "back"))
				case 3:
					a.edit(func(d *appsv1.Deployment) { d.Spec.Replicas = new(rapid.Int32Range(0, 5).Draw(rt, "replicas")) })
				case 4:
					a.edit(func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image += "x" })
				case 5:
					a.elect()
				case 6:
					a.run(time.Duration(rapid.IntRange(1, 400).Draw(rt, "seconds")) * time.Second)
				}
			}
			for _, node := range []string{"a", "b", "c"} {
				a.bringBack(node)
			}
			a.run(time.Minute)
			d := ct.Get[*appsv1.Deployment](a.Cluster, "web")
			if len(a.pods()) != int(*d.Spec.Replicas) || d.Status.AvailableReplicas != *d.Spec.Replicas || slices.ContainsFunc(a.pods(), podmove.IsMoving) {
				rt.Fatalf("%d replicas have the pods %v and the status %+v", *d.Spec.Replicas, a.activeNames(), d.Status)
			}
		})
	})
}
