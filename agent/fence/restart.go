package fence

import (
	"context"
	"errors"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/sleep"
)

// announceTimeout bounds the attempts to write the announcement.
const announceTimeout = 10 * time.Second

// AnnounceRestart asks the leader not to give up the node for downtime, and then lets the fenced pods run that long. After an
// error the pods keep their deadlines, because the leader may replace them.
func (f *Fence) AnnounceRestart(ctx context.Context, downtime time.Duration) error {
	downtime = min(downtime, fence.MaxDowntime)
	began := f.cfg.Now() // before the write, so the pods' time ends before the leader's
	if err := f.announce(ctx, downtime); err != nil {
		return err
	}
	f.Extend(ctx, began, downtime)
	return nil
}

func (f *Fence) announce(ctx context.Context, downtime time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for {
		n, err := f.cfg.Node(ctx)
		if err == nil && fence.Lost(n) {
			err = errors.New("the cluster has given up this node")
		}
		if err == nil {
			metav1.SetMetaDataAnnotation(&n.ObjectMeta, fence.RestartAnnotation, fence.Restart(downtime, time.Now()))
			err = f.cfg.UpdateNode(ctx, n)
		}
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, retry) {
			return err
		}
	}
}
