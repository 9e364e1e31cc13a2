package horizontalpodautoscaler

import (
	"errors"
	"fmt"
	"math"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/podutil"
)

// Kubernetes' defaults.
const (
	// starting is how long after its start a pod's processors may be busy with that.
	starting = 5 * time.Minute
	// firstReady is how soon after its start a pod that ceases to be ready was never ready.
	firstReady = 30 * time.Second
	// tolerance is how far the use may be from the target with nothing to be done.
	tolerance = 0.1
)

// sample is the use of one resource, in thousandths, by pod.
type sample struct {
	used           map[string]int64 // of the pods that count
	ready          int              // how many they are
	missing, young []string         // pods without a metric, and pods that are not ready
}

// sample reads the pods' use of a resource. An APIService for metrics.k8s.io replaces the agents as the source.
func (t *turn) sample(name corev1.ResourceName, container string) (*sample, error) {
	metricsOf := t.metrics.Known
	if _, ok := t.client.version(resourceAPI); ok {
		byName, err := t.client.usage(t.scale.Status.Selector)
		if err != nil {
			return nil, err
		}
		metricsOf = func(pod *corev1.Pod) *metricsv1beta1.PodMetrics { return byName[pod.Name] }
	}
	anyKnown := false
	s, err := newSample(t.pods, func(pod *corev1.Pod) (int64, bool, bool) {
		used, at, window, ok := use(metricsOf(pod), name, container)
		anyKnown = anyKnown || ok
		return used, ok, name != corev1.ResourceCPU || !t.unsettled(pod, at, window)
	})
	if len(t.pods) > 0 && !anyKnown {
		return nil, fmt.Errorf("unable to get metrics for resource %s: no metrics returned from resource metrics API", name)
	}
	return s, err
}

// newSample sorts the pods by whether their value is known, and whether it has settled after their start.
func newSample(pods []*corev1.Pod, valueOf func(*corev1.Pod) (value int64, known, settled bool)) (*sample, error) {
	if len(pods) == 0 {
		return nil, errors.New("no pods returned by selector while calculating replica count")
	}
	s := &sample{used: map[string]int64{}}
	for _, pod := range pods {
		used, ok, settled := valueOf(pod)
		switch {
		case pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodFailed:
		case pod.Status.Phase == corev1.PodPending:
			s.young = append(s.young, pod.Name)
		case !ok:
			s.missing = append(s.missing, pod.Name)
		case !settled:
			s.young = append(s.young, pod.Name)
		default:
			s.used[pod.Name] = used
		}
	}
	s.ready = len(s.used)
	if s.ready == 0 {
		return nil, errors.New("did not receive metrics for targeted pods (pods might be unready)")
	}
	return s, nil
}

func use(m *metricsv1beta1.PodMetrics, name corev1.ResourceName, container string) (used int64, at time.Time, window time.Duration, ok bool) {
	if m == nil {
		return 0, at, 0, false
	}
	for _, c := range m.Containers {
		if container == "" || container == c.Name {
			q, has := c.Usage[name]
			if !has {
				return 0, at, 0, false
			}
			used = used + q.MilliValue()
			ok = true
		}
	}
	return used, m.Timestamp.Time, m.Window.Duration, ok
}

// unsettled reports whether a pod is still starting, so that its CPU usage does not show its load.
func (t *turn) unsettled(pod *corev1.Pod, at time.Time, window time.Duration) bool {
	c := podutil.Condition(pod, corev1.PodReady)
	if c == nil || pod.Status.StartTime == nil {
		return true
	}
	unready := c.Status == corev1.ConditionFalse
	if pod.Status.StartTime.Add(starting).After(t.now) {
		return unready || at.Before(c.LastTransitionTime.Add(window))
	}
	return unready && pod.Status.StartTime.Add(firstReady).After(c.LastTransitionTime.Time)
}

// ratio is the use of pods in relation to the target, and in figures.
type ratio struct {
	of      float64
	average int64 // in thousandths
	percent int32 // of the requests
}

// measureOf relates usage to a target. assumed returns the usage to assume for a pod without a metric, when scaling down.
type measureOf interface {
	ratio(used map[string]int64) (ratio, error)
	assumed(pod string) int64
}

// average is a target for the mean of the pods, in thousandths.
type average int64

func (a average) ratio(used map[string]int64) (ratio, error) {
	mean := sum(used) / int64(len(used))
	return ratio{of: float64(mean) / float64(a), average: mean}, nil
}

func (a average) assumed(string) int64 { return int64(a) }

// utilization is a target in percent of the pods' requests, which are in thousandths.
type utilization struct {
	percent  int32
	requests map[string]int64
}

func (u *utilization) ratio(used map[string]int64) (ratio, error) {
	requested := int64(0)
	for pod := range used {
		requested += u.requests[pod]
	}
	if requested == 0 {
		return ratio{}, errors.New("no metrics returned matched known pods")
	}
	percent := int32(min(sum(used)*100/requested, math.MaxInt32))
	return ratio{float64(percent) / float64(u.percent), sum(used) / int64(len(used)), percent}, nil
}

func (u *utilization) assumed(pod string) int64 {
	return u.requests[pod] * int64(max(100, u.percent)) / 100
}

func sum(used map[string]int64) (total int64) {
	for _, n := range used {
		total += n
	}
	return total
}

// replicas returns how many pods bring the usage to the target. A pod without a metric is assumed to use nothing when scaling
// up, and much when scaling down. These assumptions never reverse the direction.
func (t *turn) replicas(s *sample, goal measureOf) (int32, ratio, error) {
	current := t.scale.Spec.Replicas
	first, err := goal.ratio(s.used)
	if err != nil {
		return 0, ratio{}, err
	}
	youngCount := len(s.young) > 0 && first.of > 1
	if !youngCount && len(s.missing) == 0 {
		if t.tolerated(first.of) {
			return current, first, nil
		}
		return ceil(first.of * float64(s.ready)), first, nil
	}
	for _, pod := range s.missing {
		if first.of < 1 {
			s.used[pod] = goal.assumed(pod)
		} else if first.of > 1 {
			s.used[pod] = 0
		}
	}
	if youngCount {
		for _, pod := range s.young {
			s.used[pod] = 0
		}
	}
	again, err := goal.ratio(s.used)
	if err != nil {
		return 0, ratio{}, err
	}
	n := ceil(again.of * float64(len(s.used)))
	if t.tolerated(again.of) || first.of < 1 && again.of > 1 || first.of > 1 && again.of < 1 ||
		again.of < 1 && n > current || again.of > 1 && n < current {
		return current, first, nil
	}
	return n, first, nil
}

func ceil(n float64) int32 { return int32(max(0, min(math.Ceil(n), math.MaxInt32))) }

func (t *turn) tolerated(of float64) bool {
	up := tolerance
	down := tolerance
	if b := t.hpa.Spec.Behavior; b != nil {
		up = toleranceOf(b.ScaleUp)
		down = toleranceOf(b.ScaleDown)
	}
	return 1-down <= of && of <= 1+up
}

func toleranceOf(r *autoscalingv2.HPAScalingRules) float64 {
	if r == nil || r.Tolerance == nil {
		return tolerance
	}
	return r.Tolerance.AsApproximateFloat64()
}

// requestsOf returns each pod's request of a resource, in thousandths. If container is set, only that container counts.
func requestsOf(pods []*corev1.Pod, name corev1.ResourceName, container string) (map[string]int64, error) {
	requests := map[string]int64{}
	for _, pod := range pods {
		if whole := pod.Spec.Resources; container == "" && whole != nil && len(whole.Requests) > 0 {
			q, ok := whole.Requests[name]
			if !ok {
				return nil, fmt.Errorf("missing pod-level request for %s in Pod %s", name, pod.Name)
			}
			requests[pod.Name] = q.MilliValue()
			continue
		}
		total := int64(0)
		found := false
		for c := range podrules.ContainersAndSidecars(&pod.Spec) {
			if container != "" && container != c.Name {
				continue
			}
			q, ok := c.Resources.Requests[name]
			if !ok {
				return nil, fmt.Errorf("missing request for %s in container %s of Pod %s", name, c.Name, pod.Name)
			}
			total = total + q.MilliValue()
			found = true
		}
		if container != "" && !found {
			return nil, fmt.Errorf("container %s not found in Pod %s", container, pod.Name)
		}
		requests[pod.Name] = total
	}
	return requests, nil
}
