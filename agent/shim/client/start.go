package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
)

// launchTimeout bounds the start of a shim; it takes milliseconds.
const launchTimeout = 30 * time.Second

// Launch describes the shim to start.
type Launch struct {
	Binary string // path of holt-shim (see package binary)
	Dir    string // the pod's run directory; created with mode 0700
	Pod    protocol.Pod
	// Spares must run the same program as Binary. It may be nil.
	Spares *Spares
}

// Start returns the shim that serves the pod, and starts one if there is none. It first cleans up after any dead shim in
// the directory. The shim runs in its own cgroup and session, and outlives the caller. If the new shim fails to start,
// Start cleans up after it, and the error includes any failure of that cleanup. A shim that was already running is left
// alone.
func Start(ctx context.Context, l Launch, log *slog.Logger) (*Shim, error) {
	if err := l.Pod.Validate(); err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(l.Dir)
	if err != nil {
		return nil, err
	}
	l.Dir = dir
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	s, err := findShim(ctx, l, log)
	if s != nil || err != nil {
		return s, err
	}
	if err := record.Write(filepath.Join(dir, protocol.PodFile), l.Pod); err != nil {
		return nil, err
	}
	if err := launch(ctx, l); err != nil {
		return nil, abort(ctx, dir, err)
	}
	if s, err = Attach(ctx, dir, log); err != nil {
		return nil, abort(ctx, dir, err)
	}
	s.log.Debug("shim started", "pod", l.Pod.UID, "dir", dir)
	return s, nil
}

// findShim returns the shim that already serves the pod, or nil when the directory
// is free for a new one.
func findShim(ctx context.Context, l Launch, log *slog.Logger) (*Shim, error) {
	s := Open(l.Dir, log)
	state, err := s.State(ctx)
	if errors.Is(err, ErrGone) {
		return nil, Cleanup(ctx, l.Dir)
	}
	if err != nil {
		return nil, err
	}
	if state.PodUID != l.Pod.UID {
		return nil, fmt.Errorf("%s belongs to pod %s, whose shim (pid %d) is still running; use another directory for pod %s",
			l.Dir, state.PodUID, state.ShimPID, l.Pod.UID)
	}
	return s, nil
}

// launch assigns the pod to a spare shim, or to a new one if there is no spare, and waits until it is ready.
func launch(ctx context.Context, l Launch) error {
	ctx, cancel := context.WithTimeout(ctx, launchTimeout)
	defer cancel()
	p := l.Spares.take()
	if p == nil {
		var err error
		if p, err = startProcess(l.Binary); err != nil {
			return fmt.Errorf("start shim of pod %s: %w", l.Pod.UID, err)
		}
	}
	if err := p.serve(ctx, l.Dir); err != nil {
		return fmt.Errorf("start shim of pod %s: %w", l.Pod.UID, err)
	}
	return nil
}

// abort undoes a failed start even if its caller has given up.
func abort(ctx context.Context, dir string, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), launchTimeout)
	defer cancel()
	return errors.Join(err, Cleanup(ctx, dir))
}

// Recorded reads the last recorded statuses of a pod's containers from disk, sorted by ID. Call it when the shim is gone,
// and before Cleanup removes the records. A container that is not recorded as exited died with the shim. It is not an error
// if there are no records.
func Recorded(dir string) ([]protocol.ContainerStatus, error) {
	all, err := record.ReadAll[protocol.ContainerStatus](filepath.Join(dir, protocol.RecordsIn))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return all, err
}
