package rebalance_test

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
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/composepod"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/controllers/deployment"
	"github.com/holt-project/holt/server/controllers/disruption"
	"github.com/holt-project/holt/server/controllers/rebalance"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/objects/features"
	"github.com/holt-project/holt/server/objects/podmove"
	"github.com/holt-project/holt/server/scheduler"
)

// world runs the real controllers and the real scheduler in virtual time. It starts with the node a.
type world struct {
	*ct.Cluster
	t       *testing.T
	kubelet *ct.Kubelet
	loops   []*ct.Loop
	// predictor is what the next leader uses.
	predictor rebalance.Predictor
	// minReady is the number of ready pods below which the cluster must never fall.
	minReady int
	// created counts the moves that the controller has started.
	created int
}

func scenario(t *testing.T, name string, run func(*world)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := &world{Cluster: ct.New(t), t: t, predictor: scheduler.MoveTargets}
			w.kubelet = w.Kubelet("")
			w.Create(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: metav1.NamespaceSystem}}, podmove.Setting(), features.List(features.StandIns))
			w.join("a")
			w.elect()
			run(w)
		})
	})
}

// elect replaces all controllers, as a new leader does.
func (w *world) elect() {
	w.loops = w.Loops(rebalance.New(w.predictor), deployment.New(), replicaset.New(), disruption.New(w.Kinds), scheduler.New())
}

func (w *world) join(name string) {
	node := ct.Node(name, 20, time.Now())
	node.Status.Allocatable = node.Status.Capacity
	w.Put(node)
}

func web(replicas int32) *appsv1.Deployment {
	labels := map[string]string{"app": "web"}
	return &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.DeploymentSpec{
		Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}}
}

// pileUp creates the Deployments while a is the only node, and then lets b join.
func (w *world) pileUp(all ...*appsv1.Deployment) {
	for _, d := range all {
		w.Create(d)
		w.minReady += int(*d.Spec.Replicas)
	}
	w.Settle(w.kubelet, w.loops...)
	w.run(10 * time.Second)
	w.join("b")
}

// tick steps everything until it is quiet, checks the number of ready pods after each step, and lets two seconds pass.
func (w *world) tick() {
	w.t.Helper()
	for revision := uint64(0); revision != w.Store.View().Revision(); {
		revision = w.Store.View().Revision()
		for _, loop := range w.loops {
			changes := loop.Step()
			if len(loop.Errs) == 0 && slices.ContainsFunc(changes, func(c controllers.Change) bool { return c.Event.Reason == "Rebalancing" }) {
				w.created++
			}
			if len(changes) > 0 && w.ready() < w.minReady {
				w.t.Fatalf("%s has left %d ready pods, want at least %d", loop.Name, w.ready(), w.minReady)
			}
		}
		w.kubelet.Work()
	}
	time.Sleep(2 * time.Second)
}

func (w *world) run(d time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); {
		w.tick()
	}
}

// startMove runs until the first replacement exists.
func (w *world) startMove() {
	w.t.Helper()
	for end := time.Now().Add(7 * time.Minute); w.created == 0; w.tick() {
		if time.Now().After(end) {
			w.t.Fatal("no move has started")
		}
	}
}

func (w *world) ready() (count int) {
	for _, pod := range ct.List[*corev1.Pod](w.Cluster) {
		if podutil.Active(pod) && podutil.Ready(pod) {
			count++
		}
	}
	return count
}

// expect checks the number of pods on each node, and how many replacements were created.
func (w *world) expect(spread string, created int) {
	w.t.Helper()
	counts := map[string]int{}
	for _, pod := range ct.List[*corev1.Pod](w.Cluster) {
		counts[pod.Spec.NodeName]++
	}
	var parts []string
	for _, node := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s=%d", node, counts[node]))
	}
	if got := strings.Join(parts, " "); got != spread || w.created != created {
		w.t.Fatalf("the pods are at %q after %d replacements, want %q after %d", got, w.created, spread, created)
	}
}

func (w *world) expectEvents(reason, text string, want int) {
	w.t.Helper()
	var messages []string
	for _, e := range ct.List[*corev1.Event](w.Cluster) {
		if e.Reason == reason {
			messages = append(messages, e.Message)
		}
	}
	if len(messages) != want || !strings.Contains(strings.Join(messages, "\n"), text) {
		w.t.Fatalf("the Events %s are %q, want %d with %q", reason, messages, want, text)
	}
}

func (w *world) edit(change func(*appsv1.Deployment)) { ct.Edit(w.Cluster, "web", change) }

func budget(minAvailable int32) *policyv1.PodDisruptionBudget {
	return &policyv1.PodDisruptionBudget{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: policyv1.PodDisruptionBudgetSpec{
		MinAvailable: new(intstr.FromInt32(minAvailable)), Selector: web(1).Spec.Selector}}
}

func TestReplicasSpreadOut(t *testing.T) {
	scenario(t, "one at a time, once the nodes are stable", func(w *world) {
		w.pileUp(web(6))
		w.join("c")
		before := ct.Get[*appsv1.Deployment](w.Cluster, "web")
		w.run(4*time.Minute + 50*time.Second)
		w.expect("a=6", 0)
		for range 150 {
			w.tick()
			if pods := ct.List[*corev1.Pod](w.Cluster); len(pods) > 7 {
				w.t.Fatalf("%d pods exist at once", len(pods))
			}
		}
		w.expect("a=2 b=2 c=2", 4)
		w.expectEvents("Rebalanced", "on node a with pod", 4)
		w.run(70 * time.Minute)
		w.expect("a=2 b=2 c=2", 4)
		after := ct.Get[*appsv1.Deployment](w.Cluster, "web")
		if after.Generation != before.Generation || after.Status.AvailableReplicas != 6 {
			w.t.Errorf("the Deployment has changed from %+v to %+v", before, after)
		}
	})
	scenario(t, "a difference of one stays", func(w *world) {
		w.pileUp(web(3))
		w.run(20 * time.Minute)
		w.expect("a=2 b=1", 1)
	})
	scenario(t, "a node that flaps starts its wait again", func(w *world) {
		w.pileUp(web(2))
		w.run(4 * time.Minute)
		ct.EditStatus(w.Cluster, "b", func(n *corev1.Node) { n.Status.Conditions[0].LastTransitionTime = metav1.Now() })
		w.run(4 * time.Minute)
		w.expect("a=2", 0)
		w.run(3 * time.Minute)
		w.expect("a=1 b=1", 1)
	})
	scenario(t, "a new leader finishes the move", func(w *world) {
		w.pileUp(web(4))
		w.startMove()
		w.elect()
		w.tick()
		w.expect("a=4 b=1", 1)
		w.run(5 * time.Minute)
		w.expect("a=2 b=2", 2)
	})
	scenario(t, "minReadySeconds", func(w *world) {
		d := web(2)
		d.Spec.MinReadySeconds = 120
		w.pileUp(d)
		w.startMove()
		w.run(110 * time.Second)
		w.expect("a=2 b=1", 1)
		w.run(20 * time.Second)
		w.expect("a=1 b=1", 1)
	})
}

func TestDeploymentsThatStay(t *testing.T) {
	volume := func(source corev1.VolumeSource) func(*appsv1.Deployment) {
		return func(d *appsv1.Deployment) {
			d.Spec.Template.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: source}}
		}
	}
	marked := func(name, value string) func(*appsv1.Deployment) {
		return func(d *appsv1.Deployment) { d.Spec.Template.Annotations = map[string]string{name: value} }
	}
	for name, change := range map[string]func(*appsv1.Deployment){
		"cluster autoscaler's mark": marked("cluster-autoscaler.kubernetes.io/safe-to-evict", "false"),
		"Karpenter's mark":          marked("karpenter.sh/do-not-disrupt", "true"),
		"descheduler's mark":        marked("descheduler.alpha.kubernetes.io/prefer-no-eviction", ""),
		"opted out":                 func(d *appsv1.Deployment) { d.Annotations = map[string]string{rebalance.OptOutAnnotation: "false"} },
		"Recreate":                  func(d *appsv1.Deployment) { d.Spec.Strategy.Type = appsv1.RecreateDeploymentStrategyType },
		"no surge": func(d *appsv1.Deployment) {
			d.Spec.Strategy.RollingUpdate = &appsv1.RollingUpdateDeployment{MaxSurge: new(intstr.FromInt32(0)), MaxUnavailable: new(intstr.FromInt32(1))}
		},
		"emptyDir": volume(corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}),
		"hostPath": volume(corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: "/srv"}}),
		"selector": func(d *appsv1.Deployment) {
			d.Spec.Template.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "a"}
		},
		"packing": func(d *appsv1.Deployment) { d.Spec.Template.Spec.SchedulerName = scheduler.Packing },
		"affinity": func(d *appsv1.Deployment) {
			together := corev1.PodAffinityTerm{LabelSelector: d.Spec.Selector, TopologyKey: corev1.LabelHostname}
			d.Spec.Template.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{
				RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{together}}}
		},
	} {
		scenario(t, name, func(w *world) {
			d := web(3)
			change(d)
			w.pileUp(d)
			w.run(8 * time.Minute)
			w.expect("a=3", 0)
		})
	}
}

func TestAComposeServiceMovesOnlyBehindAStableAddress(t *testing.T) {
	for name, c := range map[string]struct {
		spec   corev1.ServiceSpec
		spread string
		moves  int
	}{
		"headless": {corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone}, "a=3", 0},
		"alias":    {corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: "web-vip"}, "a=2 b=1", 1},
	} {
		scenario(t, name, func(w *world) {
			d := web(3)
			d.Labels = map[string]string{composepod.ServiceLabel: "web"}
			d.Spec.Template.Spec.Containers[0].Name = "web"
			d.Spec.Template.Spec.EnableServiceLinks = new(false)
			w.Create(&corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: c.spec})
			w.pileUp(d)
			w.run(8 * time.Minute)
			w.expect(c.spread, c.moves)
		})
	}
}

func TestAPossibleTaskIsNotMoved(t *testing.T) {
	scenario(t, "task", func(w *world) {
		d := web(3)
		d.Spec.Template.Annotations = map[string]string{composepod.MayFinishAnnotation: "true"}
		w.pileUp(d)
		w.run(8 * time.Minute)
		w.expect("a=3", 0)
	})
}

func TestSituationsWithoutMoves(t *testing.T) {
	cordon := func(w *world, on bool) { ct.Edit(w.Cluster, "b", func(n *corev1.Node) { n.Spec.Unschedulable = on }) }
	for name, arrange := range map[string]func(*world){
		"turned off": func(w *world) { w.Remove(podmove.Setting()) },
		"paused":     func(w *world) { w.edit(func(d *appsv1.Deployment) { d.Spec.Paused = true }) },
		"cordoned":   func(w *world) { cordon(w, true) },
		"uncordoned much later": func(w *world) {
			cordon(w, true)
			w.run(66 * time.Minute)
			cordon(w, false)
		},
		"tainted": func(w *world) {
			ct.Edit(w.Cluster, "b", func(n *corev1.Node) {
				n.Spec.Taints = []corev1.Taint{{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}}
			})
		},
		"full": func(w *world) {
			w.Remove(ct.Get[*corev1.Node](w.Cluster, "b"))
			w.Put(ct.Node("b", 0, time.Now()))
		},
		"pods newer than the node": func(w *world) {
			cordon(w, true)
			w.run(10 * time.Second)
			w.edit(func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "next" })
			w.run(10 * time.Second)
			cordon(w, false)
		},
		"exhausted budget": func(w *world) { w.Create(budget(3)) },
		"an unready replica": func(w *world) {
			w.minReady = 2
			name := ct.List[*corev1.Pod](w.Cluster)[0].Name
			ct.EditStatus(w.Cluster, name, func(p *corev1.Pod) { ct.SetReady(p, false, time.Now()) })
		},
		"autoscaler at work": func(w *world) {
			w.Put(&autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "web"},
				Spec:   autoscalingv2.HorizontalPodAutoscalerSpec{ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{Kind: "Deployment", Name: "web"}},
				Status: autoscalingv2.HorizontalPodAutoscalerStatus{DesiredReplicas: 5}})
		},
	} {
		scenario(t, name, func(w *world) {
			w.pileUp(web(3))
			arrange(w)
			w.run(8 * time.Minute)
			w.expect("a=3", 0)
		})
	}
	scenario(t, "a stuck rollout", func(w *world) {
		w.pileUp(web(3))
		w.kubelet.Sick["next"] = true
		w.edit(func(d *appsv1.Deployment) { d.Spec.Template.Spec.Containers[0].Image = "next" })
		w.run(8 * time.Minute)
		w.expect("a=3 b=1", 0)
	})
}

// In zone x, a has two replicas. In zone y, c and d have one each. A move to b, in zone y, would exceed the skew.
func TestTopologySpreadStillHoldsAfterAMove(t *testing.T) {
	scenario(t, "zones", func(w *world) {
		w.join("c")
		w.join("d")
		label := func(node, zone string) {
			ct.Edit(w.Cluster, node, func(n *corev1.Node) { n.Labels[corev1.LabelTopologyZone] = zone })
		}
		label("a", "x")
		label("c", "y")
		label("d", "y")
		d := web(4)
		d.Spec.Template.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{MaxSkew: 1,
			TopologyKey: corev1.LabelTopologyZone, WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: d.Spec.Selector}}
		w.pileUp(d)
		label("b", "y")
		w.run(8 * time.Minute)
		w.expect("a=2 c=1 d=1", 0)
	})
}

func TestAFailedMoveIsNotRepeated(t *testing.T) {
	for cause, arrange := range map[string]func(*world){
		"did not become ready": func(w *world) { w.kubelet.Sick["app"] = true },
		"exceeded quota": func(w *world) {
			w.Reject = func(obj fsm.Value) error {
				if _, isPod := obj.(*corev1.Pod); isPod {
					return apierrors.NewForbidden(corev1.Resource("pods"), obj.GetName(), errors.New("exceeded quota"))
				}
				return nil
			}
		},
		"scheduled on node a": func(w *world) {
			w.predictor = func(fsm.View) func(*corev1.Pod) string { return func(*corev1.Pod) string { return "b" } }
			w.elect()
			ct.Edit(w.Cluster, "b", func(n *corev1.Node) {
				n.Spec.Taints = []corev1.Taint{{Key: "gpu", Effect: corev1.TaintEffectNoSchedule}}
			})
		},
	} {
		scenario(t, cause, func(w *world) {
			w.pileUp(web(4))
			arrange(w)
			w.run(20 * time.Minute)
			w.elect()
			w.run(20 * time.Minute)
			w.expect("a=4", 1)
			w.expectEvents("RebalanceCanceled", cause, 1)

			w.Reject = nil
			w.kubelet.Sick = nil
			w.predictor = scheduler.MoveTargets
			w.elect()
			w.Remove(ct.Get[*corev1.Node](w.Cluster, "b"))
			w.join("b")
			w.run(8 * time.Minute)
			w.expect("a=2 b=2", 3)
		})
	}
}

func TestChangesDuringAMove(t *testing.T) {
	for _, c := range []struct {
		name, spread, cause string
		change              func(*world)
	}{
		{"turned off", "a=3", "turned off", func(w *world) { w.Remove(podmove.Setting()) }},
		{"paused", "a=3", "has changed", func(w *world) { w.edit(func(d *appsv1.Deployment) { d.Spec.Paused = true }) }},
		{"cordoned", "a=3", "cordoned", func(w *world) {
			ct.Edit(w.Cluster, "b", func(n *corev1.Node) { n.Spec.Unschedulable = true })
		}},
		{"crash", "a=3", "failed to start", func(w *world) {
			for _, pod := range ct.List[*corev1.Pod](w.Cluster) {
				if pod.Spec.NodeName == "b" {
					pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "c", RestartCount: 1}}
					w.Put(pod)
				}
			}
		}},
		{"marked to stay", "a=3", "no longer be moved", func(w *world) {
			for _, pod := range ct.List[*corev1.Pod](w.Cluster) {
				ct.Edit(w.Cluster, pod.Name, func(p *corev1.Pod) {
					metav1.SetMetaDataAnnotation(&p.ObjectMeta, "karpenter.sh/do-not-disrupt", "true")
				})
			}
		}},
		{"the budget tightens", "a=3", "disruption budget", func(w *world) { w.Create(budget(4)) }},
	} {
		scenario(t, c.name, func(w *world) {
			w.pileUp(web(3))
			w.startMove()
			w.expect("a=3 b=1", 1)
			c.change(w)
			w.run(15 * time.Minute)
			w.expect(c.spread, 1)
			w.expectEvents("RebalanceCanceled", c.cause, 1)
		})
	}
}

func TestAMoveWaitsForAnUnreadyReplica(t *testing.T) {
	scenario(t, "unready", func(w *world) {
		w.pileUp(web(3))
		w.startMove()
		pods := ct.List[*corev1.Pod](w.Cluster)
		other := pods[slices.IndexFunc(pods, func(p *corev1.Pod) bool { return len(p.Annotations) == 0 })]
		ct.EditStatus(w.Cluster, other.Name, func(p *corev1.Pod) { ct.SetReady(p, false, time.Now()) })
		w.run(time.Minute)
		w.expect("a=3 b=1", 1)
		ct.EditStatus(w.Cluster, other.Name, func(p *corev1.Pod) { ct.SetReady(p, true, time.Now()) })
		w.run(time.Minute)
		w.expect("a=2 b=1", 1)
	})
}

// Such a pod stays terminating for as long as its node is away.
func TestAPodOnADeadNodeDoesNotHoldUpRebalancing(t *testing.T) {
	scenario(t, "terminating", func(w *world) {
		w.pileUp(web(3))
		w.kubelet.Slow = true
		stuck := ct.List[*corev1.Pod](w.Cluster)[0]
		stuck.Name = "stuck"
		stuck.UID = "stuck"
		stuck.Spec.NodeName = "dead"
		stuck.DeletionTimestamp = new(metav1.Now())
		w.Put(stuck)
		w.startMove()
	})
}

func TestAnUnmovableDeploymentDoesNotHoldUpOthers(t *testing.T) {
	scenario(t, "rejected annotation", func(w *world) {
		first := web(2)
		first.Name = "first"
		w.pileUp(first, web(2))
		w.Refuse = func(ops []fsm.Op) error {
			if ops[0].Resource == "pods" && strings.HasPrefix(ops[0].Name, "first-") {
				return errors.New("a webhook rejects the update")
			}
			return nil
		}
		w.run(10 * time.Minute)
		w.expect("a=3 b=1", 1)
	})
}
