package static

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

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
	files, err := watch(ctx, p.dir, &group)
	if err != nil {
		return err
	}
	group.Go(func() { p.followSet(ctx, changes, owner) }) // a slow server must not delay the folder
	p.followFolder(ctx, files)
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

// watch yields when something in the folder changes, until ctx ends.
func watch(ctx context.Context, dir string, group *sync.WaitGroup) (<-chan struct{}, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("static pods: inotify: %w", err)
	}
	const mask = unix.IN_CLOSE_WRITE | unix.IN_MOVED_TO | unix.IN_MOVED_FROM | unix.IN_DELETE | unix.IN_CREATE
	if _, err := unix.InotifyAddWatch(fd, dir, mask); err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("static pods: watch %s: %w", dir, err)
	}
	f := os.NewFile(uintptr(fd), dir)
	out := make(chan struct{}, 1)
	stop := context.AfterFunc(ctx, func() { f.Close() })
	group.Go(func() { // ends when ctx does, which closes the file
		defer stop()
		buf := make([]byte, 4096)
		for {
			if _, err := f.Read(buf); err != nil {
				return
			}
			select {
			case out <- struct{}{}:
			default:
			}
		}
	})
	return out, nil
}
