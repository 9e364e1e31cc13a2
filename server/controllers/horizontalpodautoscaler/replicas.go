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
	// cpuInitializationPeriod is how long after a pod starts its CPU usage may still reflect its startup.
	cpuInitializationPeriod = 5 * time.Minute
	// initialReadinessDelay is the period after a pod starts in which becoming unready counts as never having been ready.
	initialReadinessDelay = 30 * time.Second
	// tolerance is how far the usage may be from the target without causing a resize.
	tolerance = 0.1
)

// sample is the usage of one resource by each pod, in thousandths.
type sample struct {
	used             map[string]int64 // of the pods that count
	ready            int              // the number of those pods
	missing, unready []string         // pods without a metric, and pods that are not ready
}

// sample reads the pods' use of a resource. An APIService for metrics.k8s.io replaces the agents as the source.
func (t *planner) sample(name corev1.ResourceName, container string) (*sample, error) {
	metricsOf := t.metrics.Known // reads a cache, and returns nil for a pod without metrics
	if _, ok := t.client.version(resourceAPI); ok {
		byName, err := t.client.usage(t.scale.Status.Selector)
		if err != nil {
			return nil, err
		}
		metricsOf = func(pod *corev1.Pod) *metricsv1beta1.PodMetrics { return byName[pod.Name] }
	}
	anyKnown := false
	// An error from newSample is returned at the end, unless no pod has metrics, which is reported instead.
	s, err := newSample(t.pods, func(pod *corev1.Pod) (int64, bool, bool) {
		used, at, window, ok := usageOf(metricsOf(pod), name, container)
		anyKnown = anyKnown || ok
		return used, ok, name != corev1.ResourceCPU || !t.unsettled(pod, at, window)
	})
	if len(t.pods) > 0 && !anyKnown {
		return nil, fmt.Errorf("unable to get metrics for resource %s: no metrics returned from resource metrics API", name)
	}
	return s, err
}

// newSample groups the pods by whether their value is known, and whether it has settled since they started.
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
			s.unready = append(s.unready, pod.Name)
		case !ok:
			s.missing = append(s.missing, pod.Name)
		case !settled:
			s.unready = append(s.unready, pod.Name)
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

func usageOf(m *metricsv1beta1.PodMetrics, name corev1.ResourceName, container string) (used int64, at time.Time, window time.Duration, ok bool) {
	if m == nil {
		return 0, at, 0, false
	}
	for _, c := range m.Containers {
		if container == "" || container == c.Name {
			q, has := c.Usage[name]
			if !has {
				return 0, at, 0, false
			}
			used += q.MilliValue()
			ok = true
		}
	}
	return used, m.Timestamp.Time, m.Window.Duration, ok
}

// unsettled reports whether a pod is still starting, so that its CPU usage does not show its load.
func (t *planner) unsettled(pod *corev1.Pod, at time.Time, window time.Duration) bool {
	c := podutil.Condition(pod, corev1.PodReady)
	if c == nil || pod.Status.StartTime == nil {
		return true
	}
	unready := c.Status == corev1.ConditionFalse
	if pod.Status.StartTime.Add(cpuInitializationPeriod).After(t.now) {
		return unready || at.Before(c.LastTransitionTime.Add(window))
	}
	return unready && pod.Status.StartTime.Add(initialReadinessDelay).After(c.LastTransitionTime.Time)
}

// ratio is the pods' usage relative to the target, together with the figures for the status.
type ratio struct {
	toTarget float64
	average  int64 // in thousandths
	percent  int32 // of the requests
}

// usageTarget compares usage with a target. assumed returns the usage to assume for a pod without a metric when scaling
// down.
type usageTarget interface {
	ratio(used map[string]int64) (ratio, error)
	assumed(pod string) int64
}

// average is a target for the mean of the pods, in thousandths.
type average int64

func (a average) ratio(used map[string]int64) (ratio, error) {
	mean := sum(used) / int64(len(used))
	return ratio{toTarget: float64(mean) / float64(a), average: mean}, nil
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

// replicas returns the number of pods that would bring the usage to the target. A pod without a metric is assumed to use
// nothing when scaling up, and a lot when scaling down. These assumptions never reverse the direction.
func (t *planner) replicas(s *sample, goal usageTarget) (int32, ratio, error) {
	current := t.scale.Spec.Replicas
	measured, err := goal.ratio(s.used)
	if err != nil {
		return 0, ratio{}, err
	}
	includeUnready := len(s.unready) > 0 && measured.toTarget > 1
	if !includeUnready && len(s.missing) == 0 {
		if t.tolerated(measured.toTarget) {
			return current, measured, nil
		}
		return ceil(measured.toTarget * float64(s.ready)), measured, nil
	}
	for _, pod := range s.missing {
		if measured.toTarget < 1 {
			s.used[pod] = goal.assumed(pod)
		} else if measured.toTarget > 1 {
			s.used[pod] = 0
		}
	}
	if includeUnready {
		for _, pod := range s.unready {
			s.used[pod] = 0
		}
	}
	adjusted, err := goal.ratio(s.used)
	if err != nil {
		return 0, ratio{}, err
	}
	n := ceil(adjusted.toTarget * float64(len(s.used)))
	directionReversed := (measured.toTarget < 1 && adjusted.toTarget > 1) || (measured.toTarget > 1 && adjusted.toTarget < 1)
	contradictsRatio := (adjusted.toTarget < 1 && n > current) || (adjusted.toTarget > 1 && n < current)
	if t.tolerated(adjusted.toTarget) || directionReversed || contradictsRatio {
		return current, measured, nil
	}
	return n, measured, nil
}

func ceil(n float64) int32 { return int32(max(0, min(math.Ceil(n), math.MaxInt32))) }

func (t *planner) tolerated(toTarget float64) bool {
	up := tolerance
	down := tolerance
	if b := t.hpa.Spec.Behavior; b != nil {
		up = toleranceOf(b.ScaleUp)
		down = toleranceOf(b.ScaleDown)
	}
	return 1-down <= toTarget && toTarget <= 1+up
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
		if podLevel := pod.Spec.Resources; container == "" && podLevel != nil && len(podLevel.Requests) > 0 {
			q, ok := podLevel.Requests[name]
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
			total += q.MilliValue()
			found = true
		}
		if container != "" && !found {
			return nil, fmt.Errorf("container %s not found in Pod %s", container, pod.Name)
		}
		requests[pod.Name] = total
	}
	return requests, nil
}
