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

// Watcher registers the plug-ins whose sockets are in a folder, or below it.
type Watcher struct {
	Dir string
	// Handlers are by the type of plug-in: CSIPlugin, DRAPlugin or DevicePlugin.
	Handlers map[string]Handler
	// OnMachine returns the real path of an endpoint that a plug-in names.
	OnMachine func(path string) string
	Log       *slog.Logger
}

// poll is how often the folder is read while inotify is not available.
const poll = 2 * time.Second

// socket is one file in the folder, with the goroutine that registers it.
type socket struct {
	info    fs.FileInfo
	removed context.CancelFunc
	done    chan struct{}
}

// Run watches the folder until ctx ends. It deregisters nothing then, because the plug-ins stay for the next agent.
func (w Watcher) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	var changes <-chan struct{}
	pause := poll
	watchFolder := func(string) error { return nil }
	if events, err := inotify.Watch(w.Dir, inotify.Entries); err != nil {
		w.Log.Warn("new drivers and plug-ins are found with a delay", "error", err)
	} else {
		defer events.Close()
		changes = events.Changes
		pause = time.Minute
		watchFolder = func(dir string) error { return events.Add(dir, inotify.Entries) }
	}
	sockets := map[string]*socket{}
	for ok := true; ok; ok = sleep.OrWake(ctx, pause, changes) {
		found := w.scan(watchFolder)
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
	}
}

// scan lists the sockets. It calls watch with each folder before it reads the folder, so no new socket is missed.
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
			w.Log.Warn("cannot look for drivers and plug-ins", "error", err)
		}
		return nil
	})
	return found
}
