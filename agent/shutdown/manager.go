package shutdown

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/pods/oci"
	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/internal/podrules"
)

// The reasons and messages, in the kubelet's words.
const (
	rejectedReason    = podrules.ReasonNodeShutdown
	rejectedMessage   = "Pod was rejected as the node is shutting down."
	terminated        = "Terminated"
	terminatedMessage = "Pod was terminated in response to imminent node shutdown."
)

// cleanupTime is the part of a group's time that is reserved for the work after its last container has exited: releasing
// the pod's resources, and writing its status.
const cleanupTime = 2 * time.Second

// Periods are how long a shutdown may take.
type Periods struct {
	// All is the time for all pods, and Critical is the last part of it, which is reserved for critical pods. If All is
	// zero, the agent does not terminate pods at all.
	All, Critical time.Duration
}

// Check returns an error if the periods are invalid.
func (p Periods) Check() error {
	if p.All < 0 || p.Critical < 0 || p.Critical > p.All {
		return errors.New("--shutdown-grace-period-critical-pods is part of --shutdown-grace-period, so it cannot be longer")
	}
	return nil
}

// Pods controls the pods that run on the node.
type Pods interface {
	// End terminates a pod. The channel is closed when it has terminated and the API has its last status.
	End(uid types.UID, why status.Failure, grace time.Duration) <-chan struct{}
	// Suspend stops a pod's containers until ctx is done or the next agent starts. The channel is closed when they have stopped.
	Suspend(ctx context.Context, uid types.UID, why string, grace time.Duration) <-chan struct{}
}

// Parts are the inputs of a Manager; they are used from Run on.
type Parts struct {
	Pods func() Pods
	// List returns the pods that should run on the node.
	List func() []*corev1.Pod
	// Event records an Event about the Node.
	Event func(kind, reason, message string)
	// Changed is called when NotReady has changed.
	Changed func()
}

// Manager stops all pods of a node before the node shuts down.
type Manager struct {
	periods Periods
	parts   Parts
	log     *slog.Logger
	begun   chan struct{} // holds one wake-up of Run

	mu      sync.Mutex
	current *attempt // nil unless the node shuts down; guarded by mu
}

// attempt is one shutdown.
type attempt struct {
	// ctx lasts until callOff. It outlives Run, or the suspended pods would start again when the agent stops.
	ctx     context.Context
	callOff context.CancelFunc
	done    chan struct{} // closed when the pods have stopped
}

// New creates a Manager. It does nothing until Run is called.
func New(periods Periods, parts Parts, log *slog.Logger) *Manager {
	return &Manager{periods: periods, parts: parts, log: log, begun: make(chan struct{}, 1)}
}

// Begin starts to stop all pods, and returns a channel that is closed when that is done. It may be called repeatedly.
func (m *Manager) Begin() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil {
		m.current = &attempt{done: make(chan struct{})}
		m.current.ctx, m.current.callOff = context.WithCancel(context.Background())
		select {
		case m.begun <- struct{}{}:
		default:
		}
	}
	return m.current.done
}

// CallOff cancels the shutdown, so the node admits pods again. Suspended pods start again, but terminated ones do not.
func (m *Manager) CallOff() {
	m.mu.Lock()
	canceled := m.current
	m.current = nil
	m.mu.Unlock()
	if canceled != nil {
		canceled.callOff()
		m.parts.Event(corev1.EventTypeNormal, "NodeShutdown", "Shutdown manager detected shutdown cancellation")
		m.parts.Changed()
	}
}

// Settled returns a channel that is closed when no shutdown is under way.
func (m *Manager) Settled() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current != nil {
		return m.current.done
	}
	none := make(chan struct{})
	close(none)
	return none
}

// NotReady returns why the node admits no pods, or "" if it is not shutting down.
func (m *Manager) NotReady() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil {
		return ""
	}
	return podrules.ShuttingDownMessage
}

// Admit returns why the node rejects new pods, or empty strings.
func (m *Manager) Admit(*corev1.Pod) (reason, message string) {
	if m.NotReady() == "" {
		return "", ""
	}
	return rejectedReason, rejectedMessage
}

// Run stops the pods after each Begin, until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var finished *attempt
	for {
		select {
		case <-m.begun:
		case <-ctx.Done():
			return
		}
		m.mu.Lock()
		current := m.current
		m.mu.Unlock()
		if current == nil || current == finished {
			continue // the shutdown was called off, or an earlier wake-up has handled it
		}
		m.log.Info("the node is shutting down; stopping its pods", "within", m.periods.All)
		m.parts.Event(corev1.EventTypeNormal, "NodeShutdown", "Shutdown manager detected shutdown event")
		m.parts.Changed()
		m.stopAll(ctx, current)
		close(current.done)
		finished = current
	}
}

// stopAll stops the ordinary pods first, and then the critical pods.
func (m *Manager) stopAll(ctx context.Context, a *attempt) {
	if m.periods.All == 0 {
		return
	}
	ordinaryTime := m.periods.All - m.periods.Critical
	began := time.Now()
	m.awaitDecisions(ctx, min(decisionTimeout, ordinaryTime/5))
	for _, critical := range []bool{false, true} {
		period := ordinaryTime - time.Since(began)
		if critical {
			period = m.periods.Critical
		}
		grace := max(period-cleanupTime, period/2)
		var done []<-chan struct{}
		for _, pod := range m.parts.List() {
			if oci.Critical(pod) == critical && !podrules.HasEnded(pod) {
				done = append(done, m.stop(a, pod, grace))
			}
		}
		if left := await(ctx, done, period); left > 0 {
			m.log.Warn("some pods did not stop in time", "critical", critical, "left", left)
		}
	}
}

func (m *Manager) stop(a *attempt, pod *corev1.Pod, grace time.Duration) <-chan struct{} {
	if staysOnNode(pod) {
		return m.parts.Pods().Suspend(a.ctx, pod.UID, "the "+podrules.ShuttingDownMessage, grace)
	}
	return m.parts.Pods().End(pod.UID, status.Failure{Reason: terminated, Message: terminatedMessage, Disrupted: true}, grace)
}

// await waits until all channels are closed, for at most period. It returns how many it was still waiting for.
func await(ctx context.Context, all []<-chan struct{}, period time.Duration) (left int) {
	t := time.NewTimer(period)
	defer t.Stop()
	for i, done := range all {
		select {
		case <-done:
		case <-t.C:
			return len(all) - i
		case <-ctx.Done():
			return len(all) - i
		}
	}
	return 0
}
