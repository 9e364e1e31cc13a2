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
	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
	"github.com/holt-project/holt/internal/contract/volumes/overflow"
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
	// terminationTimeout bounds the wait for an evicted pod, beyond its grace period. stuckDelay is how long a signal is left
	// alone after nothing could be reclaimed or evicted for it.
	terminationTimeout = 30 * time.Second
	stuckDelay         = 10 * time.Second
	// measureTimeout bounds the wait for the disk usage of the pods, because memory may run out in the meantime.
	measureTimeout = time.Second
)

// idlePodUsage is more than the files take that every pod has. Evicting a pod to free so little never helps.
var idlePodUsage = overflow.Amount{Bytes: 1 << 20, Inodes: 256}

// stuck records an attempt that could neither reclaim nor evict anything for a signal.
type stuck struct {
	retry time.Time
	// available is what was left when the pods were last measured for this shortage.
	available int64
}

// Meter measures the node and its pods.
type Meter interface {
	// Node measures the signals alone.
	Node() nodestats.Node
	// Look measures the pods too.
	Look() *nodestats.Summary
	// MeasureDisks brings the disk usage of the pods up to date, which Look otherwise reports with a delay.
	MeasureDisks(ctx context.Context)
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
	Meter         Meter
	Pods          Pods
	VolumeRecords VolumeRecords
	VolumeFiles   VolumeFiles
	// List returns the pods that are bound to the node.
	List func() []*corev1.Pod
	// DropLogs removes the logs of deleted pods.
	DropLogs func()
	// EmptyTrash erases the data of deleted volumes on the signal's disk until enough reports true.
	EmptyTrash func(ctx context.Context, signal Signal, enough func() bool)
	// PruneImages removes the images that no container uses.
	PruneImages func(ctx context.Context) error
	// HoldInodes keeps that many inodes of the node's disk in use, and frees those that it held before.
	HoldInodes func(count int) error
	// Event records an Event about the Node.
	Event func(kind, reason, message string)
	// WarnOfClaim records a Warning about a PersistentVolumeClaim.
	WarnOfClaim func(claim corev1.ObjectReference, reason, message string)
	// Changed is called when Conditions has changed.
	Changed func()
}

// Manager watches the node's resources, and evicts pods when one runs short.
type Manager struct {
	settings Settings
	parts    Parts
	log      *slog.Logger
	surveyor *surveyor
	stops    *stopList

	// These belong to Run.
	pressure         *pressure
	reported         map[corev1.ResourceName]bool // the resources whose present shortage has had its Event
	stuck            map[Signal]stuck
	limitsChecked    time.Time       // when the pods' own limits were last checked
	lowered          overflow.Amount // the threshold that the stops had at the last check
	shortSince       time.Time       // when the disk of the volumes ran short; zero while it has room
	pace             pace
	mostFree         overflow.Amount // the most that this disk has had free since a volume was resumed
	hasSpareInodes   bool
	trashLastEmptied time.Time // when the trash was last asked to give way on the volumes' own disk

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
	return &Manager{
		settings:  s,
		parts:     parts,
		log:       log,
		surveyor:  &surveyor{records: parts.VolumeRecords, files: parts.VolumeFiles, log: log, requests: make(chan struct{}, 1)},
		stops:     &stopList{records: parts.VolumeRecords, log: log, outdated: make(chan struct{}, 1)},
		pressure:  newPressure(thresholds, s.Transition),
		reported:  map[corev1.ResourceName]bool{},
		stuck:     map[Signal]stuck{},
		evictions: newEvictions(thresholds),
	}, nil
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
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() { m.surveyor.run(ctx) })
	background.Go(func() { m.stops.run(ctx) })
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
		clear(m.reported)
		clear(m.stuck)
	}
	volumesComeFirst := m.guardVolumes(ctx)
	for _, t := range starved {
		isDisk := kinds[t.Signal].condition == corev1.NodeDiskPressure
		observed, _ := observationFor(t, m.signals(m.parts.Meter.Node()))
		last, isStuck := m.stuck[t.Signal]
		hasWorsened := !isStuck || observed.available < last.available-last.available/8
		if isDisk && volumesComeFirst || !hasWorsened && time.Now().Before(last.retry) {
			continue
		}
		m.report(t.Signal)
		if isDisk && m.reclaim(ctx) {
			return checkInterval
		}
		if hasWorsened {
			last.available = observed.available
		}
		if isDisk && hasWorsened { // a pod's files may have caused it since they were last measured
			m.measureDisks(ctx)
		}
		if m.evict(ctx, t) {
			delete(m.stuck, t.Signal)
			return 0
		}
		m.stuck[t.Signal] = stuck{retry: time.Now().Add(stuckDelay), available: last.available}
	}
	if volumesComeFirst || len(m.resumedVolumes()) > 0 {
		return surveyPollInterval
	}
	return sleep.ToBeat(checkInterval)
}

func (m *Manager) measureDisks(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	m.parts.Meter.MeasureDisks(ctx)
}

// report records one Event for each resource that runs short.
func (m *Manager) report(signal Signal) {
	short := kinds[signal].resource
	if m.reported[short] {
		return
	}
	m.reported[short] = true
	m.log.Warn("an eviction threshold is met", "signal", signal)
	m.parts.Event(corev1.EventTypeWarning, "EvictionThresholdMet", "Attempting to reclaim "+string(short))
}

// signals returns the node's signals, plus the memory that is left for its pods.
func (m *Manager) signals(n nodestats.Node) map[Signal]observation {
	out := observe(n)
	for signal, o := range out {
		isDisk := kinds[signal].condition == corev1.NodeDiskPressure
		lowered := partOf(m.lowered, kinds[signal].resource)
		if isDisk && lowered > 0 && m.parts.VolumeFiles.ShareDiskWith(signal) {
			o.lowered = lowered
			out[signal] = o
		}
	}
	if bytes, ok := m.parts.Pods.MemoryAvailable(); ok {
		out[allocatableMemoryAvailable] = observation{available: bytes}
	}
	return out
}

// observe measures the node's signals, updates the conditions, and returns the thresholds that need action.
func (m *Manager) observe() []Threshold {
	now := time.Now()
	if lowered := m.stops.threshold(); lowered != m.lowered {
		m.lowered = lowered
		m.pressure.forget(corev1.NodeDiskPressure) // or the other pods could not start during the transition period
	}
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

// reclaim frees disk space without evicting a pod, and erases as much of the volumes' trash as is necessary for that. It reports
// whether all thresholds are cleared afterwards.
func (m *Manager) reclaim(ctx context.Context) bool {
	m.reclaimUnused(ctx, m.cleared)
	if m.parts.EmptyTrash != nil {
		m.emptyTrash(ctx)
	}
	return m.cleared()
}

// reclaimUnused removes the logs of deleted pods. If that is not enough, it also removes the data of finished pods and unused
// images. A step that fails is logged, and the next one still runs.
func (m *Manager) reclaimUnused(ctx context.Context, enough func() bool) {
	if m.parts.DropLogs != nil {
		m.parts.DropLogs()
		if enough() {
			return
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

// cleared measures the node again. A signal that cannot be measured counts as cleared.
func (m *Manager) cleared() bool {
	observed := m.signals(m.parts.Meter.Node())
	return !slices.ContainsFunc(m.pressure.thresholds, func(t Threshold) bool { return met(t, observed, true) })
}

// evict evicts the first pod of Rank whose eviction helps, and reports whether it found a pod.
func (m *Manager) evict(ctx context.Context, t Threshold) bool {
	summary := m.parts.Meter.Look()
	usage := byUID(summary)
	observations := m.signals(summary.Node)
	observed, _ := observationFor(t, observations)
	short := kinds[t.Signal].resource
	victims := Rank(short, m.active(usage), usage)
	if kinds[t.Signal].condition == corev1.NodeDiskPressure {
		if !met(t, observations, true) { // reclaiming has cleared this threshold, but not another one
			return false
		}
		// A pod's volumes stay when it is evicted, so only its own files count.
		share := t.Value.Of(observed.capacity) / 100
		if observed.lowered > 0 { // a volume has taken the room, so a pod with a few files is not to blame
			share *= 10
		}
		worthwhile := max(share, partOf(idlePodUsage, short))
		victims = slices.DeleteFunc(victims, func(pod *corev1.Pod) bool { return usageOf(short, usage[pod.UID]) < worthwhile })
	}
	if len(victims) == 0 {
		m.log.Error("an eviction threshold is met, but evicting a pod would not help", "signal", t.Signal)
		return false
	}
	pod := victims[0]
	grace := hardGrace
	if t.Grace > 0 {
		grace = m.settings.MaxPodGrace
	}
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

// end evicts pods, and waits a limited time for them to terminate.
func (m *Manager) end(ctx context.Context, signal Signal, grace time.Duration, why status.Failure, pods ...*corev1.Pod) {
	ctx, cancel := context.WithTimeout(ctx, grace+terminationTimeout)
	defer cancel()
	var terminations sync.WaitGroup
	for _, pod := range pods {
		m.log.Warn("evicting a pod", "pod", pod.Namespace+"/"+pod.Name, "why", why.Message)
		m.evictions.WithLabelValues(string(signal)).Inc()
		terminated := m.parts.Pods.End(pod.UID, why, grace)
		terminations.Go(func() {
			select {
			case <-terminated:
			case <-ctx.Done():
				m.log.Warn("no longer waiting for an evicted pod to terminate", "pod", pod.Namespace+"/"+pod.Name)
			}
		})
	}
	terminations.Wait()
}

func byUID(s *nodestats.Summary) map[types.UID]nodestats.Pod {
	out := map[types.UID]nodestats.Pod{}
	for _, p := range s.Pods {
		out[p.PodRef.UID] = p
	}
	return out
}
