package eviction

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/contract/nodestats"
	"github.com/holt-project/holt/internal/podrules"
	"github.com/holt-project/holt/internal/podrules/nodeselector"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	reason = "Evicted"
	// checkInterval is how often the node's signals are read. limitInterval is how often the pods' disk usage is measured.
	checkInterval = time.Second
	limitInterval = 10 * time.Second
	// hardGrace is how long a pod has to terminate when the node cannot wait.
	hardGrace = time.Second
	// terminationTimeout bounds the wait for an evicted pod, beyond its grace period. stuckDelay is the delay after a check
	// that could neither reclaim nor evict anything.
	terminationTimeout = 30 * time.Second
	stuckDelay         = 10 * time.Second
)

// Meter measures the node and its pods.
type Meter interface {
	// Node measures the signals alone.
	Node() nodestats.Node
	// Look measures the pods too.
	Look() *nodestats.Summary
}

// Pods controls the pods that run on the node.
type Pods interface {
	// End terminates a pod. The channel is closed when it has terminated.
	End(uid types.UID, why status.Failure, grace time.Duration) <-chan struct{}
	// Reclaim frees the disk space of finished pods.
	Reclaim(ctx context.Context) error
	// MemoryAvailable returns the bytes that are left below the memory limit of all pods together.
	MemoryAvailable() (bytes int64, ok bool)
}

// Parts are the inputs of a Manager. DropLogs, PruneImages and EmptyTrash may be nil.
type Parts struct {
	Meter Meter
	Pods  Pods
	// List returns the pods that are bound to the node.
	List func() []*corev1.Pod
	// DropLogs removes the logs of deleted pods.
	DropLogs func()
	// EmptyTrash erases the data of deleted volumes on the signal's disk, oldest first, until enough reports true.
	EmptyTrash func(ctx context.Context, signal Signal, enough func() bool)
	// PruneImages removes the images that no container uses.
	PruneImages func(ctx context.Context) error
	// Event records an Event about the Node.
	Event func(kind, reason, message string)
	// Changed is called when Conditions has changed.
	Changed func()
}

// Manager watches the node's resources, and evicts pods when one runs short.
type Manager struct {
	settings      Settings
	parts         Parts
	log           *slog.Logger
	pressure      *pressure
	lastReported  corev1.ResourceName // the resource of the last Event; belongs to Run
	limitsChecked time.Time           // when the pods' own limits were last checked; belongs to Run

	evictions *prometheus.CounterVec

	mu         sync.Mutex
	conditions []corev1.NodeConditionType // guarded by mu
}

// New creates a Manager. It fails if the settings are invalid.
func New(s Settings, parts Parts, log *slog.Logger) (*Manager, error) {
	thresholds, err := s.Thresholds()
	if err != nil {
		return nil, err
	}
	return &Manager{settings: s, parts: parts, log: log, pressure: newPressure(thresholds, s.Transition), evictions: newEvictions(thresholds)}, nil
}

// Conditions are the pressures that the node is under, always in the same order.
func (m *Manager) Conditions() []corev1.NodeConditionType {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.conditions
}

// Admit returns why the node rejects a new pod, or empty strings. Critical pods are always admitted. Under memory pressure
// alone, only BestEffort pods without a toleration are rejected.
func (m *Manager) Admit(pod *corev1.Pod) (why, message string) {
	conditions := m.Conditions()
	if len(conditions) == 0 || oci.Critical(pod) {
		return "", ""
	}
	onlyMemory := len(conditions) == 1 && conditions[0] == corev1.NodeMemoryPressure
	if onlyMemory && (podrules.QOSClass(pod) != corev1.PodQOSBestEffort || toleratesMemoryPressure(pod)) {
		return "", ""
	}
	return reason, fmt.Sprintf("The node had condition: %v. ", conditions)
}

func toleratesMemoryPressure(pod *corev1.Pod) bool {
	taint := &corev1.Taint{Key: corev1.TaintNodeMemoryPressure, Effect: corev1.TaintEffectNoSchedule}
	return slices.ContainsFunc(pod.Spec.Tolerations, func(t corev1.Toleration) bool { return nodeselector.Tolerates(&t, taint) })
}

// Run watches over the node until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	for ctx.Err() == nil {
		sleep.For(ctx, m.check(ctx))
	}
}

// check evaluates the limits and thresholds once, reclaims or evicts if needed, and returns the time until the next check.
func (m *Manager) check(ctx context.Context) time.Duration {
	if now := time.Now(); now.Sub(m.limitsChecked) >= limitInterval {
		m.limitsChecked = now
		if m.evictOverLimit(ctx) {
			return 0
		}
	}
	starved := m.observe()
	if len(starved) == 0 {
		m.lastReported = ""
		return sleep.ToBeat(checkInterval)
	}
	first := starved[0]
	short := kinds[first.Signal].resource
	if m.lastReported != short {
		m.lastReported = short
		m.log.Warn("an eviction threshold is met", "signal", first.Signal)
		m.parts.Event(corev1.EventTypeWarning, "EvictionThresholdMet", "Attempting to reclaim "+string(short))
	}
	if m.reclaim(ctx, first.Signal) {
		return checkInterval
	}
	if m.evict(ctx, first) {
		return 0
	}
	return stuckDelay
}

// signals returns the node's signals, plus the memory that is left for its pods.
func (m *Manager) signals(n nodestats.Node) map[Signal]observation {
	out := observe(n)
	if bytes, ok := m.parts.Pods.MemoryAvailable(); ok {
		out[allocatableMemoryAvailable] = observation{available: bytes}
	}
	return out
}

// observe measures the node's signals, updates the conditions, and returns the thresholds that need action.
func (m *Manager) observe() []Threshold {
	now := time.Now()
	starved := m.pressure.update(m.signals(m.parts.Meter.Node()), now)
	conditions := m.pressure.conditions(now)
	m.mu.Lock()
	changed := !slices.Equal(m.conditions, conditions)
	m.conditions = conditions
	m.mu.Unlock()
	if changed {
		m.parts.Changed()
	}
	return starved
}

// reclaim removes the logs of deleted pods if the signal is about a disk, then unused images and the data of finished pods,
// and finally as much of the volumes' trash as is necessary.
// It reports whether all thresholds are cleared afterwards. A step that fails is logged, and the next one still runs.
// cleared measures the node again, and a signal that cannot be measured counts as cleared.
func (m *Manager) reclaim(ctx context.Context, signal Signal) bool {
	if kinds[signal].condition != corev1.NodeDiskPressure {
		return false
	}
	if m.parts.DropLogs != nil {
		m.parts.DropLogs()
		if m.cleared() {
			return true
		}
	}
	steps := []func(context.Context) error{m.parts.Pods.Reclaim}
	if m.parts.PruneImages != nil {
		steps = append(steps, m.parts.PruneImages)
	}
	for _, step := range steps {
		if err := step(ctx); err != nil && ctx.Err() == nil {
			m.log.Warn("failed to reclaim some disk space", "error", err)
		}
	}
	if m.parts.EmptyTrash != nil {
		m.emptyTrash(ctx)
	}
	return m.cleared()
}

// emptyTrash erases trash until every threshold of a disk is cleared, because any of them gets a pod evicted. The trash cannot
// help with other signals, such as memory.
func (m *Manager) emptyTrash(ctx context.Context) {
	for _, t := range m.pressure.thresholds {
		if kinds[t.Signal].condition == corev1.NodeDiskPressure {
			m.parts.EmptyTrash(ctx, t.Signal, func() bool { return !met(t, m.signals(m.parts.Meter.Node()), true) })
		}
	}
}

func (m *Manager) cleared() bool {
	observed := m.signals(m.parts.Meter.Node())
	return !slices.ContainsFunc(m.pressure.thresholds, func(t Threshold) bool { return met(t, observed, true) })
}

// evict evicts the first pod of Rank, and reports whether it found a pod.
func (m *Manager) evict(ctx context.Context, t Threshold) bool {
	summary := m.parts.Meter.Look()
	usage := byUID(summary)
	victims := Rank(kinds[t.Signal].resource, m.active(usage), usage)
	if len(victims) == 0 {
		m.log.Error("an eviction threshold is met, but there is no pod to evict", "signal", t.Signal)
		return false
	}
	pod := victims[0]
	grace := hardGrace
	if t.Grace > 0 {
		grace = m.settings.MaxPodGrace
	}
	observed, _ := observationFor(t, m.signals(summary.Node))
	why := message(t, observed, pod, usage[pod.UID])
	m.end(ctx, t.Signal, grace, status.Failure{Reason: reason, Message: why, Disrupted: true}, pod)
	return true
}

// evictOverLimit evicts the pods that exceed their own disk limits, and reports whether it found any.
func (m *Manager) evictOverLimit(ctx context.Context) bool {
	if !slices.ContainsFunc(m.parts.List(), hasDiskLimit) {
		return false // so nothing has to be measured
	}
	usage := byUID(m.parts.Meter.Look())
	evicted := false
	for _, pod := range m.active(usage) {
		if signal, why := Overuse(pod, usage[pod.UID]); why != "" && !oci.Critical(pod) {
			evicted = true
			m.end(ctx, signal, hardGrace, status.Failure{Reason: reason, Message: why}, pod)
		}
	}
	return evicted
}

// active returns the pods that were measured and have not ended.
func (m *Manager) active(usage map[types.UID]nodestats.Pod) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(m.parts.List()), func(pod *corev1.Pod) bool {
		_, measured := usage[pod.UID]
		return !measured || podrules.HasEnded(pod)
	})
}

// end evicts a pod, and waits a limited time for it to terminate.
func (m *Manager) end(ctx context.Context, signal Signal, grace time.Duration, why status.Failure, pod *corev1.Pod) {
	m.log.Warn("evicting a pod", "pod", pod.Namespace+"/"+pod.Name, "why", why.Message)
	m.evictions.WithLabelValues(string(signal)).Inc()
	t := time.NewTimer(grace + terminationTimeout)
	defer t.Stop()
	select {
	case <-m.parts.Pods.End(pod.UID, why, grace):
	case <-t.C:
		m.log.Warn("an evicted pod has not terminated in time", "pod", pod.Namespace+"/"+pod.Name)
	case <-ctx.Done():
	}
}

func byUID(s *nodestats.Summary) map[types.UID]nodestats.Pod {
	out := map[types.UID]nodestats.Pod{}
	for _, p := range s.Pods {
		out[p.PodRef.UID] = p
	}
	return out
}
