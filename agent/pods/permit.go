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

// Renew sets the deadline at which a pod is killed, even if the pod had none so far. Zero removes the deadline. If the
// pod's shim is still starting, it gets the deadline before its first container. For any other pod that is not running,
// Renew does nothing.
func (m *Manager) Renew(ctx context.Context, uid types.UID, until time.Duration) error {
	m.mu.Lock()
	w := m.workers[uid]
	m.mu.Unlock()
	var err error
	if w == nil {
		err = client.Renew(ctx, podDir(m.cfg.RunDir, uid), until)
	} else {
		w.box.permit.renew(until)
		err = w.box.sendDeadline(ctx, until)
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

// renew stores a new deadline, but does not extend one that has expired. The pod may have been replaced since then, and
// only await can find that out.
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
// based on a newer version of the pod. If waiting fails, await returns the error and sets no deadline of its own.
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
	bothHaveDeadline := p.until != 0 && until != 0
	if err == nil && (!p.renewed || bothHaveDeadline) {
		p.until = until
	}
	return err
}

// sendDeadline gives the shim a deadline. Any goroutine may call it.
func (box *sandbox) sendDeadline(ctx context.Context, until time.Duration) error {
	if err := client.Renew(ctx, box.state.runDir, until); err != nil {
		return err
	}
	box.deadline.set(until)
	return nil
}

// sendLatestDeadline gives a new shim the latest deadline. It repeats the call if a renewal arrived in the meantime.
func (box *sandbox) sendLatestDeadline(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, box.m.cfg.Timing.Call)
	defer cancel()
	for {
		until := box.permit.latest()
		if err := box.sendDeadline(ctx, until); err != nil || until == box.permit.latest() {
			return err
		}
	}
}
