package inotify

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Entries selects the events that add an entry to a directory or remove one.
const Entries = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_FROM | unix.IN_MOVED_TO

// Watcher watches directories until Close.
type Watcher struct {
	// Changes delivers one value for any number of events since the last receive.
	Changes <-chan struct{}
	fd      int
	events  *os.File
	done    chan struct{}
}

// Watch returns a Watcher for the events in mask that occur in dir.
func Watch(dir string, mask uint32) (*Watcher, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("inotify: %w; raise fs.inotify.max_user_instances", err)
	}
	changes := make(chan struct{}, 1)
	w := &Watcher{Changes: changes, fd: fd, events: os.NewFile(uintptr(fd), "inotify"), done: make(chan struct{})}
	go w.read(changes)
	if err := w.Add(dir, mask); err != nil {
		// Close releases the descriptor and stops the goroutine.
		w.Close()
		return nil, err
	}
	return w, nil
}

// Add watches another directory until that directory is removed. Adding it twice is harmless. Do not call Add after Close.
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

// read signals changes until a read fails, which is also how closing the watcher stops it.
func (w *Watcher) read(changes chan<- struct{}) {
	defer close(w.done)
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

// Close stops watching, and waits for its goroutine.
func (w *Watcher) Close() {
	w.events.Close()
	<-w.done
}
