package pods

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/podrules"
)

// metrics counts the work for pods, with the kubelet's names, labels and buckets. Label values never contain names that
// users chose.
type metrics struct {
	podStarts                             prometheus.Histogram
	steps, runtimeTimes, cgroups, storage *prometheus.HistogramVec
	runtimeCalls, runtimeErrors, exits    *prometheus.CounterVec
	allPods, userNamespacedPods           startCounters
}

func newMetrics() *metrics {
	const operation = "operation_type"
	histogram := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		return prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}, labels)
	}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	return &metrics{
		allPods:            newStartCounters("kubelet_started_pods", "a pod"),
		userNamespacedPods: newStartCounters("kubelet_started_user_namespaced_pods", "a pod with a user namespace"),
		podStarts: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "kubelet_pod_start_duration_seconds", Help: "Time from when the agent first sees a pod until all its containers have started.",
			Buckets: []float64{0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800, 2700, 3600},
		}),
		steps:   histogram("kubelet_pod_worker_duration_seconds", "Time taken to sync a pod once.", prometheus.DefBuckets, operation),
		cgroups: histogram("kubelet_cgroup_manager_duration_seconds", "Time taken to update a parent cgroup of the pods.", prometheus.DefBuckets, operation),
		runtimeTimes: histogram("kubelet_runtime_operations_duration_seconds", "Duration of shim calls and image pulls.",
			prometheus.ExponentialBuckets(.005, 2.5, 14), operation),
		storage: histogram("storage_operation_duration_seconds", "Time to set up a volume, or to update its files.",
			[]float64{.1, .25, .5, 1, 2.5, 5, 10, 15, 25, 50, 120, 300, 600}, "volume_plugin", "operation_name", "status", "migrated"),
		runtimeCalls:  counter("kubelet_runtime_operations_total", "Number of shim calls and image pulls.", operation),
		runtimeErrors: counter("kubelet_runtime_operations_errors_total", "Number of failed shim calls and failed image pulls.", operation),
		exits:         counter("kubelet_terminated_containers_total", "Containers that have exited.", "container_type", "exit_code", "reason"),
	}
}

// call makes and counts one call to the runtime. operation is the name of the same call in CRI.
func (m *metrics) call(operation string, do func() error) error {
	began := time.Now()
	err := do()
	m.runtimeTimes.WithLabelValues(operation).Observe(time.Since(began).Seconds())
	m.runtimeCalls.WithLabelValues(operation).Inc()
	failures := m.runtimeErrors.WithLabelValues(operation)
	if err != nil { // it starts at 0, so a rate shows the first failure
		failures.Inc()
	}
	return err
}

func (m *metrics) startShim(ctx context.Context, launch client.Launch, log *slog.Logger) (shim *client.Shim, err error) {
	err = m.call("run_podsandbox", func() error {
		shim, err = client.Start(ctx, launch, log)
		return err
	})
	return shim, err
}

func (m *metrics) cgroupUpdated(began time.Time) {
	m.cgroups.WithLabelValues("update").Observe(time.Since(began).Seconds())
}

// volumeSetUp records how long an attempt to set up a volume took. err only selects the label.
func (m *metrics) volumeSetUp(plugin string, began time.Time, err error) {
	result := "success"
	if err != nil {
		result = "fail-unknown"
	}
	m.storage.WithLabelValues(plugin, "volume_mount", result, "false").Observe(time.Since(began).Seconds())
}

// startCounters count the attempts to start a kind of pod, and the attempts that failed.
type startCounters struct{ attempts, failures prometheus.Counter }

func newStartCounters(prefix, what string) startCounters {
	return startCounters{
		attempts: prometheus.NewCounter(prometheus.CounterOpts{Name: prefix + "_total", Help: "Attempts to start " + what + "."}),
		failures: prometheus.NewCounter(prometheus.CounterOpts{Name: prefix + "_errors_total", Help: "Failed attempts to start " + what + "."}),
	}
}

func (c startCounters) collect(out chan<- prometheus.Metric) {
	out <- c.attempts
	out <- c.failures
}

// startAttempt is one attempt to start a pod, from the creation of its sandbox until its first container has started. It is
// empty at other times, when failures are not counted.
type startAttempt struct{ counters []startCounters }

func (a *startAttempt) begin(m *metrics, pod *corev1.Pod) {
	a.counters = []startCounters{m.allPods}
	if hasUserNamespace(pod) {
		a.counters = append(a.counters, m.userNamespacedPods)
	}
	for _, c := range a.counters {
		c.attempts.Inc()
	}
}

func (a *startAttempt) succeed() { a.counters = nil }

func (a *startAttempt) fail() {
	for _, c := range a.counters {
		c.failures.Inc()
	}
	a.counters = nil
}

// countedImages counts pulls.
type countedImages struct {
	Images
	metrics *metrics
}

func (c countedImages) Pull(ctx context.Context, ref string, auth image.Auth) (img image.Image, err error) {
	err = c.metrics.call("pull_image", func() error {
		img, err = c.Images.Pull(ctx, ref, auth)
		return err
	})
	return img, err
}

// tally is what the metrics know of one pod. The worker's goroutine writes it.
type tally struct {
	seen    time.Time      // zero before the pod's record was read
	started bool           // all containers have started once
	exits   map[string]int // by container

	mu        sync.Mutex
	footprint footprint // guarded by mu
}

// footprint is what a pod currently has on the node.
type footprint struct {
	sandbox, mounted bool
	running, exited  int
	volumes          []corev1.Volume
	places           map[string]string // of the volumes
}

// countedStep takes a step, and counts it and its effects. A failed step is counted too, and its error is returned
// unchanged.
func (w *worker) countedStep(ctx, syncCtx context.Context) (time.Duration, error) {
	before := w.state.rec
	began := time.Now()
	operation := "sync"
	switch {
	case before == nil:
	case before.Stage == terminating:
		operation = "kill"
	case before.Stage == terminated:
		operation = "terminated"
	case !before.Facts.SandboxReady:
		operation = "create"
	}
	wait, err := w.step(ctx, syncCtx)
	w.m.metrics.steps.WithLabelValues(operation).Observe(time.Since(began).Seconds())
	if pod, _ := w.state.desired(); pod != nil && w.state.rec != nil {
		w.tally.update(w.m.metrics, pod, w.state.rec, maps.Clone(w.starter.volumes.places), began)
	}
	return wait, err
}

// update counts what has happened since the last step. The first call counts no events, because an earlier agent has done so.
func (t *tally) update(m *metrics, pod *corev1.Pod, rec *podRecord, places map[string]string, stepBegan time.Time) {
	first := t.seen.IsZero()
	if first {
		t.seen = stepBegan
		t.exits = map[string]int{}
	}
	now := footprint{sandbox: rec.Sandbox, mounted: rec.Volumes, places: places}
	if rec.Stage != terminated && !podrules.HasEnded(pod) {
		now.volumes = pod.Spec.Volumes
	}
	for name, f := range rec.Facts.Containers {
		exits := f.Attempt
		if f.Running() {
			now.running++
		} else if f.Ended != nil {
			now.exited++
			exits++
		}
		if last := cmp.Or(f.Ended, f.Last); !first && exits > t.exits[name] && last != nil {
			m.exits.WithLabelValues(containerType(pod, name), strconv.Itoa(int(last.ExitCode)), last.Reason).Inc()
		}
		t.exits[name] = exits
	}
	neverStarted := func(c corev1.Container) bool { return !everStarted(rec.Facts.Containers[c.Name]) }
	if !t.started && !slices.ContainsFunc(pod.Spec.Containers, neverStarted) {
		t.started = true
		if !first {
			m.podStarts.Observe(time.Since(t.seen).Seconds())
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.footprint = now
}

func everStarted(f *status.Container) bool {
	if f == nil {
		return false
	}
	hadStarted := func(t *corev1.ContainerStateTerminated) bool { return t != nil && !t.StartedAt.IsZero() }
	return !f.Started.IsZero() || hadStarted(f.Last) || hadStarted(f.Ended)
}

func containerType(pod *corev1.Pod, name string) string {
	switch {
	case findEphemeral(pod, name) != nil:
		return "ephemeral_container"
	case slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool { return c.Name == name }):
		return "init_container"
	}
	return "container"
}

var (
	runningPods       = prometheus.NewDesc("kubelet_running_pods", "Pods that have a sandbox.", nil, nil)
	runningContainers = prometheus.NewDesc("kubelet_running_containers", "Containers of the node's pods.", []string{"container_state"}, nil)
	totalVolumes      = prometheus.NewDesc("volume_manager_total_volumes", "Number of volumes that pods need or that are set up, by state.",
		[]string{"plugin_name", "state"}, nil)
)

// Describe implements prometheus.Collector. It describes nothing, because most series appear with their first event.
func (m *Manager) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (m *Manager) Collect(out chan<- prometheus.Metric) {
	c := m.metrics
	for _, counted := range []prometheus.Collector{c.podStarts, c.steps, c.runtimeTimes, c.cgroups, c.storage, c.runtimeCalls, c.runtimeErrors, c.exits} {
		counted.Collect(out)
	}
	c.allPods.collect(out)
	c.userNamespacedPods.collect(out)
	var sandboxes, running, exited int
	wanted := map[string]int{}
	mounted := map[string]int{}
	for _, p := range m.footprints() {
		running += p.running
		exited += p.exited
		if p.sandbox {
			sandboxes++
		}
		for i := range p.volumes {
			plugin := volume.Plugin(&p.volumes[i], p.places[p.volumes[i].Name])
			wanted[plugin]++
			if p.mounted {
				mounted[plugin]++
			}
		}
	}
	gauge := func(d *prometheus.Desc, n int, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(n), labels...)
	}
	gauge(runningPods, sandboxes)
	gauge(runningContainers, running, "running")
	gauge(runningContainers, exited, "exited")
	for plugin, n := range wanted {
		gauge(totalVolumes, n, plugin, "desired_state_of_world")
		gauge(totalVolumes, mounted[plugin], plugin, "actual_state_of_world")
	}
}

func (m *Manager) footprints() (all []footprint) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, w := range m.workers {
		w.tally.mu.Lock()
		all = append(all, w.tally.footprint)
		w.tally.mu.Unlock()
	}
	return all
}
