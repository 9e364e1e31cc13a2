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
	// settle is how long a folder that changes is left alone: editors write a file in several steps.
	settle = 50 * time.Millisecond
	// sweep is how often the folder and the mirrors are looked at without a reason, as the kubelet does with files.
	sweep = 20 * time.Second
	// again is the pause after a mirror could not be made.
	again = time.Second
)

// Run keeps the set as the folder is, and the mirrors as the set, until ctx ends. changes yields when the set, the API's pods or
// the Node may have changed; owner is the Node's UID in the API, empty while there is none.
func (p *Pods) Run(ctx context.Context, changes <-chan struct{}, owner func() types.UID) error {
	var group sync.WaitGroup
	defer group.Wait()
	files, err := inotify.Watch(p.dir, inotify.Entries|unix.IN_CLOSE_WRITE)
	if err != nil {
		return fmt.Errorf("static pods: %w", err)
	}
	defer files.Close()
	group.Go(func() { p.followSet(ctx, changes, owner) }) // a slow server must not delay the folder
	p.followFolder(ctx, files.Changes)
	return nil
}

// followFolder loads the folder once its files have settled.
func (p *Pods) followFolder(ctx context.Context, files <-chan struct{}) {
	told := ""
	for wait := settle; ; { // the first pass finds files that were written before the watch began
		select {
		case <-ctx.Done():
			return
		case <-files:
			wait = settle
			continue
		case <-time.After(wait):
			wait = sweep
		}
		if err := p.Load(); err == nil {
			told = ""
		} else if err.Error() != told {
			told = err.Error()
			p.log.Error("a static pod cannot be read", "error", err)
		}
	}
}

// followSet updates the mirrors after each change.
func (p *Pods) followSet(ctx context.Context, changes <-chan struct{}, owner func() types.UID) {
	for wait := sweep; sleep.OrWake(ctx, wait, changes); {
		wait = sweep
		if uid := owner(); uid != "" {
			if err := p.KeepMirrors(ctx, uid); err != nil && ctx.Err() == nil {
				p.log.Warn("the mirrors of static pods are tried again", "error", err)
				wait = again
			}
		}
	}
}
