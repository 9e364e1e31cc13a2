package fence

import (
	"context"
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/nodes/fence"
	"github.com/holt-project/holt/internal/sleep"
)

// announceTimeout bounds the attempts to write the announcement.
const announceTimeout = 10 * time.Second

// AnnounceRestart asks the leader not to mark the node as lost for the given downtime, and then lets the fenced pods run
// that long. After an error the pods keep their deadlines, because the leader may replace them.
func (f *Fence) AnnounceRestart(ctx context.Context, downtime time.Duration) error {
	f.announced.Store(true)
	downtime = min(downtime, fence.MaxDowntime)
	began := f.cfg.Now() // read before the write, so that the pods' deadlines pass before the leader replaces them
	if err := f.announce(ctx, downtime); err != nil {
		return err
	}
	// Extend only logs a shim that it cannot reach, and that pod keeps its earlier deadline.
	f.Extend(ctx, began, downtime)
	return nil
}

// announce retries after any error until announceTimeout, and then returns the last error.
func (f *Fence) announce(ctx context.Context, downtime time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for {
		err := f.writeAnnouncement(ctx, downtime)
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, retryDelay) {
			return err
		}
	}
}

// writeAnnouncement makes one attempt to put the restart annotation on the Node.
func (f *Fence) writeAnnouncement(ctx context.Context, downtime time.Duration) error {
	n, err := f.cfg.Node(ctx)
	if err != nil {
		return err
	}
	if fence.Lost(n) {
		return errors.New("the cluster has marked this node as lost")
	}
	metav1.SetMetaDataAnnotation(&n.ObjectMeta, fence.RestartAnnotation, fence.Restart(downtime, time.Now()))
	return f.cfg.UpdateNode(ctx, n)
}

// EndRestart withdraws the announcement of the agent's last process, so that the leader notices a failure quickly again. It waits
// while the upgrade is in its trial, because a rollback restarts the agent once more without a new announcement.
func (f *Fence) EndRestart(ctx context.Context, inTrial func() bool) {
	for sleep.For(ctx, interval) {
		if !f.running.Load() || inTrial() {
			continue
		}
		err := f.withdrawAnnouncement(ctx)
		if err == nil {
			return
		}
		f.log.Debug("failed to tell the servers that the restart is over; will retry", "error", err)
	}
}

// withdrawAnnouncement first shortens the pods' deadlines, because the leader may replace the pods after their usual term once the
// annotation is gone.
func (f *Fence) withdrawAnnouncement(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	n, err := f.cfg.Node(ctx)
	if err != nil {
		return err
	}
	// An announcement that begins after this check either follows the write below, or makes it conflict.
	if !metav1.HasAnnotation(n.ObjectMeta, fence.RestartAnnotation) || f.announced.Load() {
		return nil
	}
	if !f.renew(ctx) {
		return errors.New("a pod may still have the deadline of the restart")
	}
	delete(n.Annotations, fence.RestartAnnotation)
	return f.cfg.UpdateNode(ctx, n)
}
