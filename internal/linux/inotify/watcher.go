package inotify

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Entries selects the events by which a folder gains or loses a name.
const Entries = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_FROM | unix.IN_MOVED_TO

// Watcher watches folders until Close.
type Watcher struct {
	// Changes yields once for any number of events since the last receive.
	Changes <-chan struct{}
	fd      int
	events  *os.File
	ended   chan struct{}
}

// Watch watches a first folder for the events of the mask.
func Watch(dir string, mask uint32) (*Watcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("inotify: %w; raise fs.inotify.max_user_instances", err)
	}
	changes := make(chan struct{}, 1)
	w := &Watcher{Changes: changes, fd: fd, events: os.NewFile(uintptr(fd), "inotify"), ended: make(chan struct{})}
	go w.read(changes)
	if err := w.Add(dir, mask); err != nil {
		w.Close()
		return nil, err
	}
	return w, nil
}

// Add watches one more folder, until the folder is removed. It may be repeated, but not after Close.
func (w *Watcher) Add(dir string, mask uint32) error {
	_, err := unix.InotifyAddWatch(w.fd, dir, mask)
	if err == unix.ENOSPC {
		return fmt.Errorf("inotify: %w; raise fs.inotify.max_user_watches", err)
	}
	if err != nil {
		return &os.PathError{Op: "watch", Path: dir, Err: err}
	}
	return nil
}

func (w *Watcher) read(changes chan<- struct{}) {
	defer close(w.ended)
	buffer := make([]byte, 4096)
	for {
		if _, err := w.events.Read(buffer); err != nil {
			return
		}
		select {
		case changes <- struct{}{}:
		default:
		}
	}
}

// Close ends the watch, and waits for its goroutine.
func (w *Watcher) Close() {
	w.events.Close()
	<-w.ended
}
