package plugins

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/linux/inotify"
	"github.com/holt-project/holt/internal/sleep"
)

// Watcher registers the plugins whose sockets are in a directory, or below it.
type Watcher struct {
	Dir string
	// Handlers are by the type of plugin: CSIPlugin, DRAPlugin or DevicePlugin.
	Handlers map[string]Handler
	// OnMachine returns the real path of an endpoint that a plugin names.
	OnMachine func(path string) string
	Log       *slog.Logger
}

// pollInterval is how often the directory is read while inotify is not available.
const pollInterval = 2 * time.Second

// socket is one file in the directory, with the goroutine that registers it.
type socket struct {
	info    fs.FileInfo
	removed context.CancelFunc
	done    chan struct{}
}

// Run watches the directory until ctx is canceled. It does not deregister anything then, because the plugins keep running
// for the next agent.
func (w Watcher) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	var changes <-chan struct{}
	interval := pollInterval
	watchDir := func(string) error { return nil }
	if events, err := inotify.Watch(w.Dir, inotify.Entries); err != nil {
		w.Log.Warn("new drivers and plugins will be discovered with a delay", "error", err)
	} else {
		defer events.Close()
		changes = events.Changes
		interval = time.Minute
		watchDir = func(dir string) error { return events.Add(dir, inotify.Entries) }
	}
	sockets := map[string]*socket{}
	for {
		// scan logs a directory that it cannot read. The sockets in there count as removed until a later scan finds them.
		found := w.scan(watchDir)
		for path, s := range sockets {
			if info, ok := found[path]; ok && os.SameFile(info, s.info) && info.ModTime().Equal(s.info.ModTime()) {
				delete(found, path)
				continue
			}
			s.removed()
			select {
			case <-s.done:
				delete(sockets, path)
			default:
			}
		}
		for path, info := range found {
			present, removed := context.WithCancel(ctx)
			previous := sockets[path]
			s := &socket{info, removed, make(chan struct{})}
			sockets[path] = s
			group.Go(func() {
				defer close(s.done)
				if previous != nil {
					<-previous.done
				}
				w.follow(ctx, present, path)
			})
		}
		if !sleep.OrWake(ctx, interval, changes) {
			return
		}
	}
}

// scan lists the sockets. It calls watch with each directory before it reads the directory, so no new socket is missed. It
// logs a directory that cannot be read or watched, and continues with the rest. An entry that cannot be checked with Stat
// is left out silently.
func (w Watcher) scan(watch func(dir string) error) map[string]fs.FileInfo {
	found := map[string]fs.FileInfo{}
	_ = filepath.WalkDir(w.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			err = watch(path)
		} else if err == nil && !strings.HasPrefix(entry.Name(), ".") {
			if info, err := os.Stat(path); err == nil && info.Mode()&fs.ModeSocket != 0 {
				found[path] = info
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			w.Log.Warn("cannot look for drivers and plugins", "error", err)
		}
		return nil
	})
	return found
}
