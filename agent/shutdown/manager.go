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
	notReady        = "node is shutting down"
	refusedReason   = "NodeShutdown"
	refusedMessage  = "Pod was rejected as the node is shutting down."
	terminated      = "Terminated"
	terminatedWords = "Pod was terminated in response to imminent node shutdown."
)

// telling is the part of a group's time that is reserved for the work after its last container has ended: releasing the pod's
// resources, and writing its status.
const telling = 2 * time.Second

// Periods are how long a shutdown may take.
type Periods struct {
	// All is for all pods, Critical the last part of it, for critical ones. Zero for All leaves pods to the machine's end.
	All, Critical time.Duration
}

// Check returns an error if the periods are invalid.
func (p Periods) Check() error {
	if p.All < 0 || p.Critical < 0 || p.Critical > p.All {
		return errors.New("--shutdown-grace-period-critical-pods is a part of --shutdown-grace-period, and cannot be longer")
	}
	return nil
}

// Pods controls the pods that run on the node.
type Pods interface {
	// End ends a pod; the channel is closed when it has ended and the API knows.
	End(uid types.UID, why status.Failure, grace time.Duration) <-chan struct{}
}

// Parts are the inputs of a Manager; they are used from Run on.
type Parts struct {
	Pods func() Pods
	// List gives the pods that are to run on the node.
	List func() []*corev1.Pod
	// Event records an Event about the Node.
	Event func(kind, reason, message string)
	// Changed is called when NotReady has changed.
	Changed func()
}

// Manager ends all pods of a node before the node shuts down.
type Manager struct {
	periods Periods
	parts   Parts
	log     *slog.Logger
	begun   chan struct{} // holds one wake-up of Run

	mu   sync.Mutex
	done chan struct{} // nil unless the node shuts down; closed when its pods have ended; guarded by mu
}

// New makes a Manager; it ends nothing before Run.
func New(periods Periods, parts Parts, log *slog.Logger) *Manager {
	return &Manager{periods: periods, parts: parts, log: log, begun: make(chan struct{}, 1)}
}

// Begin has all pods ended, and gives a channel that is closed when they have. It may be repeated.
func (m *Manager) Begin() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.done == nil {
		m.done = make(chan struct{})
		select {
		case m.begun <- struct{}{}:
		default:
		}
	}
	return m.done
}

// CallOff lets the node admit pods again. Pods that have already ended are not restarted.
func (m *Manager) CallOff() {
	m.mu.Lock()
	was := m.done != nil
	m.done = nil
	m.mu.Unlock()
	if was {
		m.parts.Event(corev1.EventTypeNormal, "NodeShutdown", "Shutdown manager detected shutdown cancellation")
		m.parts.Changed()
	}
}

// Settled is closed when no shutdown is under way.
func (m *Manager) Settled() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.done != nil {
		return m.done
	}
	none := make(chan struct{})
	close(none)
	return none
}

// NotReady is why the node takes no pods, or nothing.
func (m *Manager) NotReady() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.done == nil {
		return ""
	}
	return notReady
}

// Admit says why the node takes no pod now, or nothing.
func (m *Manager) Admit(*corev1.Pod) (reason, message string) {
	if m.NotReady() == "" {
		return "", ""
	}
	return refusedReason, refusedMessage
}

// Run ends pods when that is asked for, until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	for {
		select {
		case <-m.begun:
		case <-ctx.Done():
			return
		}
		m.mu.Lock()
		done := m.done
		m.mu.Unlock()
		if done == nil {
			continue // called off already
		}
		m.log.Info("the node shuts down: its pods are ended", "within", m.periods.All)
		m.parts.Event(corev1.EventTypeNormal, "NodeShutdown", "Shutdown manager detected shutdown event")
		m.parts.Changed()
		m.endAll(ctx)
		close(done)
	}
}

// endAll ends the pods that are not critical, then the others.
func (m *Manager) endAll(ctx context.Context) {
	if m.periods.All == 0 {
		return
	}
	for _, critical := range []bool{false, true} {
		period := m.periods.All - m.periods.Critical
		if critical {
			period = m.periods.Critical
		}
		var over []<-chan struct{}
		for _, pod := range m.parts.List() {
			if oci.Critical(pod) == critical && !podrules.HasEnded(pod) {
				over = append(over, m.parts.Pods().End(pod.UID, status.Failure{Reason: terminated, Message: terminatedWords, Disrupted: true},
					max(period-telling, period/2)))
			}
		}
		if left := await(ctx, over, period); left > 0 {
			m.log.Warn("not all pods have ended in time", "critical", critical, "left", left)
		}
	}
}

// await waits until all channels are closed, and tells how many were not in time.
func await(ctx context.Context, all []<-chan struct{}, period time.Duration) (left int) {
	t := time.NewTimer(period)
	defer t.Stop()
	for i, over := range all {
		select {
		case <-over:
		case <-t.C:
			return len(all) - i
		case <-ctx.Done():
			return len(all) - i
		}
	}
	return 0
}
