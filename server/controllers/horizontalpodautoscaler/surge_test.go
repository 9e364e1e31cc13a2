package horizontalpodautoscaler_test

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/workloads/appsleep"
	"github.com/holt-project/holt/internal/contract/workloads/autoscale"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/collector"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	hpa "github.com/holt-project/holt/server/controllers/horizontalpodautoscaler"
)

// proxies stands for the collector.
type proxies struct {
	mu     sync.Mutex
	round  collector.TrafficRound
	rounds int
}

func (p *proxies) FollowTraffic(ctx context.Context, _ string, interval time.Duration, deliver func(collector.TrafficRound)) {
	for ctx.Err() == nil {
		p.mu.Lock()
		p.rounds++
		round := p.round
		p.mu.Unlock()
		round.Time = time.Now()
		deliver(round)
		sleep.For(ctx, interval)
	}
}

// traffic is the load on the target. All of it stays on the first pod, as open connections do.
type traffic struct {
	open   nodestats.Open
	silent []string
}

func requests(n uint64) traffic { return traffic{open: nodestats.Open{Requests: n}} }

// cost counts what has happened during a call of bear.
type cost struct{ rounds, statusWrites, resizes int }

// bear lets time pass under a load, with a regular plan every 15 seconds.
func (w *world) bear(load traffic, d time.Duration) (c cost) {
	w.t.Helper()
	const tick = 100 * time.Millisecond
	first := netip.MustParseAddr(ct.List[*corev1.Pod](w.Cluster)[0].Status.PodIP)
	w.proxies.mu.Lock()
	w.proxies.round = collector.TrafficRound{Endpoints: map[netip.Addr]collector.Endpoint{first: {Open: load.open}}, Silent: load.silent}
	w.proxies.rounds = 0
	w.proxies.mu.Unlock()
	for range d / tick {
		time.Sleep(tick)
		synctest.Wait()
		if time.Now().Truncate(tick).UnixMilli()%15000 == 0 {
			w.hpa.MarkAll()
		}
		for _, change := range w.hpa.Step() {
			switch change.Verb {
			case controllers.UpdateStatus:
				c.statusWrites++
			case controllers.Update:
				c.resizes++
				w.settleWithAddresses()
			}
		}
	}
	w.proxies.mu.Lock()
	defer w.proxies.mu.Unlock()
	c.rounds = w.proxies.rounds
	return c
}

func (w *world) settleWithAddresses() {
	w.settle()
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if len(p.Status.PodIPs) == 0 {
			ct.EditStatus(w.Cluster, p.Name, func(p *corev1.Pod) { p.Status.PodIPs = []corev1.PodIP{{IP: p.Status.PodIP}} })
		}
	}
}

// surge is like bear, after an agent has told the leader.
func (w *world) surge(load traffic, d time.Duration) cost {
	w.t.Helper()
	w.bear(load, 0)
	w.follower.Hurry("default")
	return w.bear(load, d)
}

func perPod(metric, target string) autoscalingv2.MetricSpec {
	return autoscalingv2.MetricSpec{Type: autoscalingv2.PodsMetricSourceType, Pods: &autoscalingv2.PodsMetricSource{
		Metric: autoscalingv2.MetricIdentifier{Name: metric},
		Target: autoscalingv2.MetricTarget{Type: autoscalingv2.AverageValueMetricType, AverageValue: new(resource.MustParse(target))}}}
}

type spec = autoscalingv2.HorizontalPodAutoscalerSpec

// withSite has one pod that bears its target of 10 requests, and an autoscaler that may go to 20 pods in one step.
func withSite(t *testing.T, change func(*spec), test func(*world)) {
	inWorld(t, 1, func(s *spec) {
		s.MaxReplicas = 20
		s.Metrics = []autoscalingv2.MetricSpec{perPod(autoscale.OpenRequests, "10")}
		s.Behavior = &autoscalingv2.HorizontalPodAutoscalerBehavior{ScaleUp: &autoscalingv2.HPAScalingRules{
			Policies: []autoscalingv2.HPAScalingPolicy{{Type: autoscalingv2.PodsScalingPolicy, Value: 20, PeriodSeconds: 15}}}}
		if change != nil {
			change(s)
		}
	}, func(w *world) {
		w.settleWithAddresses()
		w.bear(requests(10), 32*time.Second)
		w.size(1)
		test(w)
	})
}

func TestATenfoldSurgeIsMetInOneStepAndEbbsSlowly(t *testing.T) {
	withSite(t, nil, func(w *world) {
		if c := w.surge(requests(100), 700*time.Millisecond); c.resizes != 1 || c.statusWrites != 1 {
			w.t.Errorf("the surge has cost %+v, want one resize and one write of the status", c)
		}
		w.size(10)
		if got := w.status().CurrentMetrics[0].Pods.Current.AverageValue.String(); got != "100" {
			w.t.Errorf("the status shows %s open requests per pod", got)
		}
		w.bear(requests(100), 30*time.Second)
		if c := w.bear(requests(100), time.Minute); c != (cost{rounds: 4}) {
			w.t.Errorf("a calm minute has cost %+v, want 4 rounds and no write", c)
		}
		w.bear(requests(10), 5*time.Minute)
		w.size(10)
		w.bear(requests(10), time.Minute)
		w.size(1)
	})
}

func TestABlipAddsNoPods(t *testing.T) {
	withSite(t, nil, func(w *world) {
		for range 20 {
			w.surge(requests(100), 400*time.Millisecond)
			w.bear(requests(10), 2*time.Second)
		}
		w.size(1)
	})
}

func TestASlowRiseNeedsNoNotice(t *testing.T) {
	withSite(t, nil, func(w *world) {
		w.bear(requests(18), 16*time.Second)
		w.size(2)
	})
}

func TestANoisyLoadDoesNotFlap(t *testing.T) {
	withSite(t, nil, func(w *world) {
		random := rand.New(rand.NewPCG(1, 2))
		resizes := 0
		for range 3000 { // 20 minutes
			resizes += w.bear(requests(20+random.Uint64N(41)), 400*time.Millisecond).resizes
		}
		size := *ct.Get[*appsv1.ReplicaSet](w.Cluster, "web").Spec.Replicas
		if resizes > 4 || size < 4 || size > 6 {
			w.t.Errorf("%d replicas after %d resizes, want 4 to 6 after at most 4", size, resizes)
		}
	})
}

func TestASurgeObeysTheBehavior(t *testing.T) {
	withSite(t, func(s *spec) { s.Behavior = nil }, func(w *world) {
		if c := w.surge(requests(100), 9*time.Second); c.rounds > 15 {
			w.t.Errorf("%d rounds, although the target may not grow", c.rounds)
		}
		w.size(4)
		w.condition(autoscalingv2.ScalingLimited, corev1.ConditionTrue, "ScaleUpLimit")
		w.bear(requests(100), 30*time.Second)
		w.size(10)
	})
	withSite(t, func(s *spec) { s.Behavior.ScaleUp.StabilizationWindowSeconds = new(int32(20)) }, func(w *world) {
		w.surge(requests(100), 19*time.Second)
		w.size(1)
		w.bear(requests(100), 2*time.Second)
		w.size(10)
	})
	withSite(t, func(s *spec) { s.Behavior.ScaleUp.SelectPolicy = new(autoscalingv2.DisabledPolicySelect) }, func(w *world) {
		w.surge(requests(100), time.Minute)
		w.size(1)
	})
}

func TestEachMetricCountsItsOwnKind(t *testing.T) {
	withSite(t, func(s *spec) { s.Metrics[0] = perPod(autoscale.OpenConnections, "5") }, func(w *world) {
		w.surge(traffic{open: nodestats.Open{Requests: 100, Connections: 15}}, time.Second)
		w.size(3)
	})
}

func TestCPUKeepsItsTimingDuringASurge(t *testing.T) {
	withSite(t, func(s *spec) { s.Metrics = append(s.Metrics, use(corev1.ResourceCPU, 50)) }, func(w *world) {
		w.load = 250
		w.surge(requests(10), 5*time.Second)
		w.size(1)
		w.bear(requests(10), 10*time.Second)
		w.size(5)
	})
}

func TestMissingNodesAllowOnlyScalingUp(t *testing.T) {
	for name, hide := range map[string]func(*world) []string{
		"silent": func(*world) []string { return []string{"n2"} },
		"of v0.4.0": func(w *world) []string {
			old := ct.Node("n2", 10, time.Now())
			old.Annotations = map[string]string{localvolume.PathAnnotation: "/volumes"}
			w.Create(old)
			return nil
		},
	} {
		withSite(t, nil, func(w *world) {
			silent := hide(w)
			w.surge(traffic{nodestats.Open{Requests: 30}, silent}, time.Second)
			w.size(3)
			w.bear(traffic{silent: silent}, 7*time.Minute)
			w.size(3)
			if message := w.condition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "FailedGetPodsMetric"); !strings.Contains(message, "a node") {
				w.t.Errorf("with a node that is %s, the message is %q", name, message)
			}
		})
	}
}

func TestThePodOnTrialChangesNoSize(t *testing.T) {
	withSite(t, nil, func(w *world) {
		w.surge(requests(30), time.Second)
		extra := ct.Pod("z-on-trial", app)
		extra.OwnerReferences = []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "next", UID: "next", Controller: new(true)}}
		w.Create(extra)
		w.settleWithAddresses()
		if c := w.bear(requests(30), 7*time.Minute); c.resizes > 0 {
			w.t.Errorf("%d resizes", c.resizes)
		}
		w.surge(requests(100), time.Second)
		w.size(10)
	})
}

func TestNothingIsFollowedWithoutABuiltInMetric(t *testing.T) {
	withSite(t, nil, func(w *world) {
		ct.Edit(w.Cluster, "web", func(a *autoscalingv2.HorizontalPodAutoscaler) { a.Spec.Metrics[0] = use(corev1.ResourceCPU, 50) })
		w.bear(requests(10), time.Second)
		if c := w.surge(requests(100), time.Minute); c.rounds > 0 {
			w.t.Errorf("%d rounds", c.rounds)
		}
	})
}

func TestABuiltInMetricTakesNoSelector(t *testing.T) {
	withSite(t, func(s *spec) { s.Metrics[0].Pods.Metric.Selector = &metav1.LabelSelector{MatchLabels: app} }, func(w *world) {
		if message := w.condition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "FailedGetPodsMetric"); !strings.Contains(message, "remove its selector") {
			w.t.Errorf("the message is %q", message)
		}
	})
}

func TestANewAutoscalerAwaitsItsDeploymentAndKeepsItsMinimum(t *testing.T) {
	withSite(t, nil, func(w *world) {
		w.Create(&autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: metav1.ObjectMeta{Name: "api"}, Spec: spec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: "Deployment", Name: "api"},
			MinReplicas:    new(int32(3)), MaxReplicas: 5, Metrics: []autoscalingv2.MetricSpec{perPod(autoscale.OpenRequests, "10")}}})
		if c := w.bear(requests(10), time.Second); c.statusWrites > 0 {
			w.t.Errorf("the status was written %d times before the Deployment existed", c.statusWrites)
		}
		wantMinimum := func() {
			w.t.Helper()
			w.bear(requests(10), 100*time.Millisecond)
			if got := *ct.Get[*appsv1.Deployment](w.Cluster, "api").Spec.Replicas; got != 3 {
				w.t.Errorf("%d replicas, want 3", got)
			}
		}
		labels := map[string]string{"app": "api"}
		w.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "api"},
			Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: ct.Template(labels, "app")}})
		wantMinimum()
		w.bear(requests(10), 15*time.Second)
		ct.Edit(w.Cluster, "api", func(d *appsv1.Deployment) { d.Spec.Replicas = new(int32(1)) })
		wantMinimum()
	})
}

func TestASurgeScalesAnAppOnceItHasWoken(t *testing.T) {
	withSite(t, func(s *spec) { s.ScaleTargetRef.Kind = "Deployment" }, func(w *world) {
		w.Create(&appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"},
			Spec: appsv1.DeploymentSpec{Selector: &metav1.LabelSelector{MatchLabels: app}, Template: ct.Template(app, "app")}})
		for _, step := range []struct {
			phase appsleep.Phase
			want  int32
		}{{appsleep.Asleep, 1}, {appsleep.Waking, 1}, {appsleep.Awake, 10}} {
			ct.EditStatus(w.Cluster, "web", func(d *appsv1.Deployment) { appsleep.SetStatus(d, appsleep.Status{Phase: step.phase}) })
			w.surge(requests(100), time.Second)
			if got := *ct.Get[*appsv1.Deployment](w.Cluster, "web").Spec.Replicas; got != step.want {
				w.t.Errorf("%d replicas in the phase %s, want %d", got, step.phase, step.want)
			}
		}
	})
}

func TestALongStabilizationWindowNeedsNoQuickRounds(t *testing.T) {
	withSite(t, func(s *spec) { s.Behavior.ScaleUp.StabilizationWindowSeconds = new(int32(300)) }, func(w *world) {
		if c := w.surge(requests(100), 4*time.Minute); c.rounds > 30 {
			w.t.Errorf("%d rounds", c.rounds)
		}
		w.size(1)
		w.bear(requests(100), 80*time.Second)
		w.size(10)
	})
}

func TestManyNoticesCostAsMuchAsOne(t *testing.T) {
	withSite(t, nil, func(w *world) {
		for range 50 {
			w.follower.Hurry("default")
		}
		if c := w.bear(requests(10), 10*time.Second); c.rounds > 10 {
			w.t.Errorf("%d rounds", c.rounds)
		}
	})
}

func TestADeletedAutoscalerIsNotFollowed(t *testing.T) {
	withSite(t, nil, func(w *world) {
		w.Delete(ct.Get[*autoscalingv2.HorizontalPodAutoscaler](w.Cluster, "web"))
		w.bear(requests(10), time.Second)
		if c := w.surge(requests(100), time.Minute); c.rounds > 0 {
			w.t.Errorf("%d rounds", c.rounds)
		}
	})
}

func TestOneAutoscalerOutlivesAnotherOfItsNamespace(t *testing.T) {
	withSite(t, nil, func(w *world) {
		other := &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: metav1.ObjectMeta{Name: "api"}}
		other.Spec = *ct.Get[*autoscalingv2.HorizontalPodAutoscaler](w.Cluster, "web").Spec.DeepCopy()
		other.Spec.ScaleTargetRef.Name = "api"
		w.Create(other)
		w.bear(requests(10), time.Second)
		w.Delete(ct.Get[*autoscalingv2.HorizontalPodAutoscaler](w.Cluster, "api"))
		w.bear(requests(10), time.Second)
		w.surge(requests(100), time.Second)
		w.size(10)
	})
}

func TestAServerThatLeadsAgainFollowsAgain(t *testing.T) {
	withSite(t, nil, func(w *world) {
		w.follower = hpa.NewFollower(&w.proxies)
		lead := func(term context.Context) {
			w.hpa = w.Loop(hpa.New(term, w.Kinds, w, hpa.NewFetcher(&w.adapter), w.follower))
			w.bear(requests(10), time.Second)
		}
		firstTerm, stepDown := context.WithCancel(w.t.Context())
		lead(firstTerm)
		stepDown()
		lead(w.t.Context())
		w.surge(requests(100), time.Second)
		w.size(10)
	})
}

func TestAShortLullRemovesNoPodsEvenWithoutStabilization(t *testing.T) {
	withSite(t, func(s *spec) {
		s.Behavior.ScaleDown = &autoscalingv2.HPAScalingRules{StabilizationWindowSeconds: new(int32(0))}
	}, func(w *world) {
		w.surge(requests(100), 20*time.Second)
		w.surge(requests(10), 28*time.Second)
		w.size(10)
		w.bear(requests(10), 40*time.Second)
		w.size(1)
	})
}

func TestARisingLoadCausesFewWrites(t *testing.T) {
	withSite(t, nil, func(w *world) {
		resizes := 0
		for i := range uint64(15) {
			resizes += w.surge(requests(20+12*i), 200*time.Millisecond).resizes
		}
		if resizes < 3 || resizes > 5 {
			w.t.Errorf("%d resizes in 3 s", resizes)
		}
	})
}

func TestTheStatusDoesNotShowEveryRound(t *testing.T) {
	withSite(t, nil, func(w *world) {
		writes := 0
		for i := range uint64(25) {
			w.hpa.MarkAll()
			writes += w.surge(requests(1+i%7), 200*time.Millisecond).statusWrites
		}
		if writes > 2 {
			w.t.Errorf("%d writes of the status in 5 s", writes)
		}
	})
}

func TestASurgeDoesNotStartAStoppedTarget(t *testing.T) {
	withSite(t, nil, func(w *world) {
		// Its pod is still running.
		ct.Edit(w.Cluster, "web", func(set *appsv1.ReplicaSet) { set.Spec.Replicas = new(int32(0)) })
		if c := w.surge(requests(100), time.Second); c.resizes > 0 {
			w.t.Errorf("%d resizes", c.resizes)
		}
	})
}
