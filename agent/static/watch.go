package static

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/linux/inotify"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// settleDelay is how long to wait after a change in the directory, because editors write a file in several steps.
	settleDelay = 50 * time.Millisecond
	// resyncInterval is how often the directory and the mirrors are checked without a change, as the kubelet does with
	// files.
	resyncInterval = 20 * time.Second
	// retryDelay is the delay after a failed update of the mirrors.
	retryDelay = time.Second
)

// Run keeps the set in sync with the directory, and the mirrors in sync with the set, until ctx ends. changes yields when
// the set, the API's pods or the Node may have changed. owner returns the Node's UID, or "" while it is unknown. It fails
// only if the directory cannot be watched. Later errors are logged.
func (p *Pods) Run(ctx context.Context, changes <-chan struct{}, owner func() types.UID) error {
	var group sync.WaitGroup
	defer group.Wait()
	files, err := inotify.Watch(p.dir, inotify.Entries|unix.IN_CLOSE_WRITE)
	if err != nil {
		return fmt.Errorf("static pods: %w", err)
	}
	defer files.Close()
	group.Go(func() { p.followSet(ctx, changes, owner) }) // a slow server must not delay the directory
	p.followDir(ctx, files.Changes)
	return nil
}

// followDir loads the directory once its files have settled. A failed load is repeated at the next change or resync, and
// its error is logged only if it differs from the last one.
func (p *Pods) followDir(ctx context.Context, files <-chan struct{}) {
	lastReported := ""
	wait := settleDelay // the first pass finds files that were written before the watch began
	for {
		select {
		case <-ctx.Done():
			return
		case <-files:
			wait = settleDelay
			continue
		case <-time.After(wait):
			wait = resyncInterval
		}
		if err := p.Load(); err == nil {
			lastReported = ""
		} else if err.Error() != lastReported {
			lastReported = err.Error()
			p.log.Error("failed to read a static pod manifest", "error", err)
		}
	}
}

// followSet updates the mirrors after each change.
func (p *Pods) followSet(ctx context.Context, changes <-chan struct{}, owner func() types.UID) {
	wait := resyncInterval
	for sleep.OrWake(ctx, wait, changes) {
		wait = resyncInterval
		if uid := owner(); uid != "" {
			if err := p.KeepMirrors(ctx, uid); err != nil && ctx.Err() == nil {
				p.log.Warn("failed to update the mirror pods of static pods; will retry", "error", err)
				wait = retryDelay
			}
		}
	}
}
