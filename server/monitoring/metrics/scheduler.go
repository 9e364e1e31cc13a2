package metrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// manyAttempts is the last value of the label attempts.
const manyAttempts = 15

// Scheduler counts under kube-scheduler's names. It is a scheduler.Meter.
type Scheduler struct {
	algorithm          prometheus.Histogram
	attempts           *prometheus.CounterVec
	attemptTimes, pods *prometheus.HistogramVec
}

func newScheduler(r *prometheus.Registry) *Scheduler {
	outcome := []string{"profile", "result"}
	short := prometheus.ExponentialBuckets(0.001, 2, 15)
	s := &Scheduler{
		algorithm: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "scheduler_scheduling_algorithm_duration_seconds", Help: "Time taken to find a node for a pod, in seconds.", Buckets: short,
		}),
		attempts: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "scheduler_schedule_attempts_total", Help: "Attempts to schedule a pod. The result \"error\" means that the binding failed.",
		}, outcome),
		attemptTimes: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "scheduler_scheduling_attempt_duration_seconds", Help: "Duration of a scheduling attempt, including the binding, in seconds.", Buckets: short,
		}, outcome),
		pods: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "scheduler_pod_scheduling_sli_duration_seconds", Help: "Time from a pod's arrival in the queue until it was bound.",
			Buckets: prometheus.ExponentialBuckets(0.01, 2, 20),
		}, []string{"attempts"}),
	}
	r.MustRegister(s.algorithm, s.attempts, s.attemptTimes, s.pods)
	return s
}

// Decided counts a search for a node.
func (s *Scheduler) Decided(took time.Duration) { s.algorithm.Observe(took.Seconds()) }

// Attempted counts an attempt. profile is the name of one of the scheduler's own profiles.
func (s *Scheduler) Attempted(profile, result string, took time.Duration) {
	s.attempts.WithLabelValues(profile, result).Inc()
	s.attemptTimes.WithLabelValues(profile, result).Observe(took.Seconds())
}

// Scheduled counts a pod that was bound.
func (s *Scheduler) Scheduled(attempts int, took time.Duration) {
	label := strconv.Itoa(min(attempts, manyAttempts))
	if attempts >= manyAttempts {
		label += "+"
	}
	s.pods.WithLabelValues(label).Observe(took.Seconds())
}
