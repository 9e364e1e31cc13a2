package pods

import (
	"context"
	"errors"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/shim/client"
)

// Renew sets the time at which a pod dies, also for a pod that had no such time. Zero removes the deadline. A pod whose
// shim is just starting gets the time before its first container. For any other pod that does not run, Renew does nothing.
func (m *Manager) Renew(ctx context.Context, uid types.UID, until time.Duration) error {
	m.mu.Lock()
	w := m.workers[uid]
	m.mu.Unlock()
	var err error
	if w == nil {
		err = client.Renew(ctx, podDir(m.cfg.RunDir, uid), until)
	} else {
		w.box.permit.renew(until)
		err = w.box.tell(ctx, until)
	}
	if errors.Is(err, client.ErrGone) {
		return nil
	}
	return err
}

// permit is the deadline that a starting shim must get. It keeps renewals that come before the shim can take them.
type permit struct {
	mu      sync.Mutex
	until   time.Duration // guarded by mu
	renewed bool          // since await began; guarded by mu
}

// renew leaves an expired deadline alone. The pod may have been replaced since, and only await finds that out.
func (p *permit) renew(until time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if until == 0 || p.until == 0 || p.until > uptime() {
		p.until = until
		p.renewed = true
	}
}

func (p *permit) latest() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.until
}

// await waits until the pod may run. A renewal that comes meanwhile decides whether the pod has a deadline, because it is
// based on a newer version of the pod.
func (p *permit) await(ctx context.Context, from Permits, pod *corev1.Pod) error {
	if from == nil {
		p.renew(0)
		return nil
	}
	p.mu.Lock()
	p.until = 0
	p.renewed = false
	p.mu.Unlock()
	until, err := from.Await(ctx, pod)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil && (!p.renewed || p.until != 0 && until != 0) {
		p.until = until
	}
	return err
}

// tell gives the shim a deadline. Any goroutine may call it.
func (box *sandbox) tell(ctx context.Context, until time.Duration) error {
	if err := client.Renew(ctx, box.state.runs, until); err != nil {
		return err
	}
	box.deadline.set(until)
	return nil
}

// tellLatest gives a new shim the latest permit, and again if a renewal has come during the call.
func (box *sandbox) tellLatest(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, box.m.cfg.Timing.Call)
	defer cancel()
	for {
		until := box.permit.latest()
		if err := box.tell(ctx, until); err != nil || until == box.permit.latest() {
			return err
		}
	}
}
