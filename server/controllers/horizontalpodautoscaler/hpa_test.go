package horizontalpodautoscaler_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/podrules/podutil"
	"github.com/holt-project/holt/server/controllers"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	hpa "github.com/holt-project/holt/server/controllers/horizontalpodautoscaler"
	"github.com/holt-project/holt/server/controllers/replicaset"
	"github.com/holt-project/holt/server/objects/podmove"
)

var app = map[string]string{"app": "web"}

// world has a ReplicaSet of pods that request 100m, on which load, in thousandths of a processor, is spread.
type world struct {
	*ct.Cluster
	t         *testing.T
	load      int64
	silent    map[string]bool // pods that nothing is known of
	sets, hpa *ct.Loop
	k         *ct.Kubelet
	adapter   adapter
	proxies   proxies
	follower  *hpa.Follower
}

// Known implements hpa.Metrics.
func (w *world) Known(pod *corev1.Pod) *metricsv1beta1.PodMetrics {
	ready := int64(0)
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if podutil.Ready(p) && podutil.Active(p) {
			ready++
		}
	}
	if w.silent[pod.Name] || ready == 0 {
		return nil
	}
	return &metricsv1beta1.PodMetrics{Timestamp: metav1.Now(), Window: metav1.Duration{Duration: 10 * time.Second},
		Containers: []metricsv1beta1.ContainerMetrics{{Name: "c", Usage: corev1.ResourceList{
			corev1.ResourceCPU:    *resource.NewMilliQuantity(w.load/ready, resource.DecimalSI),
			corev1.ResourceMemory: *resource.NewQuantity(w.load/ready<<20, resource.BinarySI)}}}}
}

// Changed implements hpa.Metrics: the test marks everything itself.
func (w *world) Changed() <-chan struct{} { return nil }

func inWorld(t *testing.T, replicas int32, change func(*autoscalingv2.HorizontalPodAutoscalerSpec), test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		c := ct.New(t)
		w := &world{Cluster: c, t: t, silent: map[string]bool{}, k: c.Kubelet("n1")}
		template := ct.Template(app, "app")
		template.Spec.Containers[0].Resources.Requests = corev1.ResourceList{
			corev1.ResourceCPU: resource.MustParse("100m"), corev1.ResourceMemory: resource.MustParse("100Mi")}
		c.Create(&appsv1.ReplicaSet{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.ReplicaSetSpec{
			Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: app}, Template: template}})
		a := &autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
			ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: "ReplicaSet", Name: "web"},
			MaxReplicas:    5, Metrics: []autoscalingv2.MetricSpec{use(corev1.ResourceCPU, 50)}}}
		if change != nil {
			change(&a.Spec)
		}
		c.Create(a)
		fetcher := hpa.NewFetcher(&w.adapter)
		go fetcher.Run(t.Context())
		w.sets = c.Loop(replicaset.New())
		w.follower = hpa.NewFollower(&w.proxies)
		w.hpa = c.Loop(hpa.New(t.Context(), c.Kinds, w, fetcher, w.follower))
		w.settle()
		time.Sleep(time.Minute)
		test(w)
	})
}

func use(name corev1.ResourceName, percent int32) autoscalingv2.MetricSpec {
	return autoscalingv2.MetricSpec{Type: autoscalingv2.ResourceMetricSourceType, Resource: &autoscalingv2.ResourceMetricSource{
		Name: name, Target: autoscalingv2.MetricTarget{Type: autoscalingv2.UtilizationMetricType, AverageUtilization: &percent}}}
}

// settle has the pods that the ReplicaSet wants, each of which knows when it began.
func (w *world) settle() {
	w.t.Helper()
	w.Settle(w.k, w.sets)
	for _, p := range ct.List[*corev1.Pod](w.Cluster) {
		if p.Status.StartTime == nil {
			ct.EditStatus(w.Cluster, p.Name, func(p *corev1.Pod) { p.Status.StartTime = ptr.To(metav1.Now()) })
		}
	}
	w.Settle(w.k, w.sets)
}

// cycle is what happens each 15 seconds.
func (w *world) cycle() {
	w.t.Helper()
	time.Sleep(15 * time.Second)
	w.hpa.MarkAll()
	w.hpa.Step()
	if w.hpa.Errs != nil {
		w.t.Fatal(w.hpa.Errs)
	}
	w.settle()
}

func (w *world) size(want int32) {
	w.t.Helper()
	if got := *ct.Get[*appsv1.ReplicaSet](w.Cluster, "web").Spec.Replicas; got != want {
		w.t.Fatalf("%d replicas, want %d; %+v", got, want, w.status())
	}
}

func (w *world) status() autoscalingv2.HorizontalPodAutoscalerStatus {
	return ct.Get[*autoscalingv2.HorizontalPodAutoscaler](w.Cluster, "web").Status
}

func (w *world) condition(name autoscalingv2.HorizontalPodAutoscalerConditionType, status corev1.ConditionStatus, reason string) string {
	w.t.Helper()
	all := w.status().Conditions
	i := slices.IndexFunc(all, func(c autoscalingv2.HorizontalPodAutoscalerCondition) bool { return c.Type == name })
	if i < 0 || all[i].Status != status || all[i].Reason != reason {
		w.t.Fatalf("want %s %s %s: %+v", name, status, reason, all)
	}
	return all[i].Message
}

func TestGrowsUnderLoadAndShrinksLater(t *testing.T) {
	inWorld(t, 1, nil, func(w *world) {
		w.load = 250
		w.cycle()
		w.size(4)
		w.condition(autoscalingv2.ScalingLimited, corev1.ConditionTrue, "ScaleUpLimit")
		w.condition(autoscalingv2.ScalingActive, corev1.ConditionTrue, "ValidMetricFound")
		w.condition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "SucceededRescale")
		w.cycle()
		w.cycle()
		w.size(5)
		if s := w.status(); *s.CurrentMetrics[0].Resource.Current.AverageUtilization != 50 || s.LastScaleTime == nil || *s.ObservedGeneration != 1 {
			t.Fatalf("status %+v", s)
		}
		w.load = 20
		for range 19 {
			w.cycle()
			w.size(5)
		}
		w.condition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ScaleDownStabilized")
		for range 3 {
			w.cycle()
		}
		w.size(1)
	})
}

// One measurement makes one change of the size: that the autoscaler has written its own status is no news of the load.
func TestGrowsOnceForEachMeasurement(t *testing.T) {
	inWorld(t, 1, func(s *autoscalingv2.HorizontalPodAutoscalerSpec) { s.MaxReplicas = 50 }, func(w *world) {
		w.load = 2000
		for _, want := range []int32{4, 8, 16} {
			time.Sleep(15 * time.Second)
			w.hpa.MarkAll()
			w.Settle(nil, w.hpa)
			w.size(want)
			w.settle()
		}
	})
}

func TestKeepsWithinTheTolerance(t *testing.T) {
	inWorld(t, 2, nil, func(w *world) {
		for load, want := range map[int64]int32{110: 2, 92: 2} {
			w.load = load
			w.cycle()
			w.size(want)
		}
		w.load = 120
		w.cycle()
		w.size(3)
	})
}

func TestIgnoresTheExtraPodOfAMove(t *testing.T) {
	inWorld(t, 2, nil, func(w *world) {
		old := ct.List[*corev1.Pod](w.Cluster)[0]
		extra := controllers.PodFromTemplate(&ct.Get[*appsv1.ReplicaSet](w.Cluster, "web").Spec.Template, old.OwnerReferences[0], old.Namespace, "extra")
		extra.Annotations = map[string]string{podmove.ReplacesAnnotation: string(old.UID)}
		ct.Edit(w.Cluster, old.Name, func(p *corev1.Pod) { *p = *podmove.Start(p, podmove.Drain, time.Now()) })
		w.Create(extra)
		w.settle()
		time.Sleep(time.Minute)
		w.load = 3 * 40 // each pod uses 80 % of the target, so three of them would call for three replicas
		w.cycle()
		w.size(2)
	})
}

func TestBounds(t *testing.T) {
	inWorld(t, 8, nil, func(w *world) {
		w.load = 100
		w.cycle()
		w.size(5)
	})
	inWorld(t, 1, func(s *autoscalingv2.HorizontalPodAutoscalerSpec) { s.MinReplicas = ptr.To[int32](3) }, func(w *world) {
		w.cycle()
		w.size(3)
	})
	inWorld(t, 0, nil, func(w *world) {
		w.cycle()
		w.size(0)
		w.condition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "ScalingDisabled")
	})
}

// A pod of which nothing is known keeps the target from shrinking too far, and does not make it grow.
func TestMissingMetrics(t *testing.T) {
	inWorld(t, 4, nil, func(w *world) {
		first := ct.List[*corev1.Pod](w.Cluster)[0].Name
		w.load = 40
		w.silent[first] = true
		for range 25 {
			w.cycle()
		}
		w.size(3) // 3 pods take 10 each, and the fourth is taken to need 100: 65 percent of two
	})
	inWorld(t, 2, nil, func(w *world) {
		w.silent[ct.List[*corev1.Pod](w.Cluster)[0].Name] = true
		w.load = 180 // 90 of one pod, 0 of the other: 45 percent on average
		w.cycle()
		w.size(2)
	})
}

func TestNothingIsKnown(t *testing.T) {
	inWorld(t, 2, nil, func(w *world) {
		for _, p := range ct.List[*corev1.Pod](w.Cluster) {
			w.silent[p.Name] = true
		}
		w.cycle()
		w.size(2)
		w.condition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "FailedGetResourceMetric")
	})
}

func TestRefusesWhatNobodyServes(t *testing.T) {
	inWorld(t, 1, func(s *autoscalingv2.HorizontalPodAutoscalerSpec) {
		s.Metrics = []autoscalingv2.MetricSpec{{Type: autoscalingv2.PodsMetricSourceType, Pods: &autoscalingv2.PodsMetricSource{
			Metric: autoscalingv2.MetricIdentifier{Name: "requests"},
			Target: autoscalingv2.MetricTarget{Type: autoscalingv2.AverageValueMetricType, AverageValue: ptr.To(resource.MustParse("10"))}}}}
	}, func(w *world) {
		w.cycle()
		message := w.condition(autoscalingv2.ScalingActive, corev1.ConditionFalse, "FailedGetPodsMetric")
		if !strings.Contains(message, "no custom metrics API (custom.metrics.k8s.io) registered") {
			t.Errorf("message %q", message)
		}
	})
}

func TestMemoryOfOneContainer(t *testing.T) {
	inWorld(t, 1, func(s *autoscalingv2.HorizontalPodAutoscalerSpec) {
		s.Metrics = []autoscalingv2.MetricSpec{{Type: autoscalingv2.ContainerResourceMetricSourceType,
			ContainerResource: &autoscalingv2.ContainerResourceMetricSource{Name: corev1.ResourceMemory, Container: "c",
				Target: autoscalingv2.MetricTarget{Type: autoscalingv2.AverageValueMetricType, AverageValue: ptr.To(resource.MustParse("50Mi"))}}}}
	}, func(w *world) {
		w.load = 150
		w.cycle()
		w.size(3)
	})
}

func TestBehavior(t *testing.T) {
	inWorld(t, 1, func(s *autoscalingv2.HorizontalPodAutoscalerSpec) {
		s.MaxReplicas = 10
		s.Behavior = &autoscalingv2.HorizontalPodAutoscalerBehavior{
			ScaleUp: &autoscalingv2.HPAScalingRules{StabilizationWindowSeconds: ptr.To[int32](30),
				Policies: []autoscalingv2.HPAScalingPolicy{{Type: autoscalingv2.PodsScalingPolicy, Value: 2, PeriodSeconds: 60}}},
			ScaleDown: &autoscalingv2.HPAScalingRules{StabilizationWindowSeconds: ptr.To[int32](0),
				Policies: []autoscalingv2.HPAScalingPolicy{{Type: autoscalingv2.PercentScalingPolicy, Value: 50, PeriodSeconds: 60}}},
		}
	}, func(w *world) {
		w.load = 600
		w.cycle()
		w.size(1)
		w.condition(autoscalingv2.AbleToScale, corev1.ConditionTrue, "ScaleUpStabilized")
		w.cycle()
		w.cycle()
		w.size(3)
		w.cycle()
		w.size(3) // two in each minute
		w.condition(autoscalingv2.ScalingLimited, corev1.ConditionTrue, "ScaleUpLimit")
		for range 20 {
			w.cycle()
		}
		w.size(10)
		w.load = 0
		time.Sleep(time.Minute)
		w.cycle()
		w.size(5)
		w.cycle()
		w.size(5)
		w.condition(autoscalingv2.ScalingLimited, corev1.ConditionTrue, "ScaleDownLimit")
	})
}

func TestTargetThatIsNotThere(t *testing.T) {
	for kind, want := range map[string]string{"Deployment": `deployments.apps "web" not found`, "DaemonSet": "has no scale",
		"Flock": `no matches for kind "Flock" in group "apps"`} {
		inWorld(t, 1, func(s *autoscalingv2.HorizontalPodAutoscalerSpec) { s.ScaleTargetRef.Kind = kind }, func(w *world) {
			w.cycle()
			if message := w.condition(autoscalingv2.AbleToScale, corev1.ConditionFalse, "FailedGetScale"); !strings.Contains(message, want) {
				t.Errorf("message %q lacks %q", message, want)
			}
		})
	}
}

// A size that could not be written is not taken for one that was.
func TestLostWrite(t *testing.T) {
	inWorld(t, 1, nil, func(w *world) {
		w.load = 100
		w.Refuse = func([]fsm.Op) error { return fsm.ErrConflict }
		time.Sleep(15 * time.Second)
		w.hpa.MarkAll()
		w.hpa.Step()
		w.Refuse = nil
		w.cycle()
		w.size(2)
	})
}
