package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Loops counts what control loops do, under the names of Kubernetes' work queues: a queue is a loop, its items are keys.
type Loops struct {
	depth           *prometheus.GaugeVec
	adds, retries   *prometheus.CounterVec
	duration, waits *prometheus.HistogramVec
}

func newLoops(r *prometheus.Registry) *Loops {
	labels := []string{"name"}
	l := &Loops{
		depth: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "workqueue_depth", Help: "Number of keys that are being reconciled or waiting to be.",
		}, labels),
		adds: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "workqueue_adds_total", Help: "Number of keys reconciled.",
		}, labels),
		retries: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "workqueue_retries_total", Help: "Number of keys retried because a write failed.",
		}, labels),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "workqueue_work_duration_seconds", Help: "Time taken to reconcile all due keys and write the changes, in seconds.",
			Buckets: prometheus.ExponentialBuckets(10e-9, 10, 10),
		}, labels),
		waits: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "workqueue_queue_duration_seconds", Help: "Time from when a controller saw a change until it reconciled the key, in seconds.",
			Buckets: prometheus.ExponentialBuckets(10e-9, 10, 10),
		}, labels),
	}
	r.MustRegister(l.depth, l.adds, l.retries, l.duration, l.waits)
	return l
}

// Loop returns the counters of the named loop. The result is a controllers.Meter.
func (l *Loops) Loop(name string) *Loop {
	return &Loop{depth: l.depth.WithLabelValues(name), adds: l.adds.WithLabelValues(name), retries: l.retries.WithLabelValues(name),
		duration: l.duration.WithLabelValues(name), waits: l.waits.WithLabelValues(name)}
}

// Loop counts what one control loop does.
type Loop struct {
	depth           prometheus.Gauge
	adds, retries   prometheus.Counter
	duration, waits prometheus.Observer
}

// Due counts keys that are about to be planned.
func (l *Loop) Due(keys int) {
	l.depth.Set(float64(keys))
	l.adds.Add(float64(keys))
}

// Waited counts how long one key was due before its plan.
func (l *Loop) Waited(d time.Duration) { l.waits.Observe(d.Seconds()) }

// Planned counts keys that were planned.
func (l *Loop) Planned(_, failed int, took time.Duration) {
	l.depth.Set(float64(failed))
	l.retries.Add(float64(failed))
	l.duration.Observe(took.Seconds())
}
