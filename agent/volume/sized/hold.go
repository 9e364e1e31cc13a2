package sized

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/sleep"
)

// holdKind says what a holder does. Only readers share a volume.
type holdKind int

const (
	holdToRead holdKind = iota
	holdToWrite
	holdImage
)

var errHeld = errors.New("the volume is being moved, exported or imported")

// Hold opens a volume or a volume snapshot without a pod. path is the directory that pods see, or the block device. The
// caller may write to it only if write is true, and must close its files before calling release. release fails if the
// volume was aborted in the meantime.
func (m *Manager) Hold(ctx context.Context, name string, write bool) (path string, release func() error, err error) {
	kind := holdToRead
	if write {
		kind = holdToWrite
	}
	check := func(v *volume, record *copies.VolumeCopies) error {
		switch {
		case write && record.Spec.Snapshot:
			return errors.New("a volume snapshot cannot be changed")
		case moving(record):
			return errHeld
		}
		return v.checkServes(record)
	}
	return m.hold(ctx, name, kind, check, func(v *volume, record *copies.VolumeCopies) (string, error) {
		// Retry a failed Mirror.Open for a while. A pod would retry by itself, but a command would simply fail.
		deadline := time.Now().Add(maxRetryDelay)
		for {
			path, err := v.serve(ctx, record)
			shouldRetry := err != nil && v.openFailed && !time.Now().After(deadline)
			if !shouldRetry || !sleep.For(ctx, minRetryDelay) {
				return path, err
			}
		}
	})
}

// hold calls check, registers a holder and calls open, all while holding the volume's turn.
func (m *Manager) hold(ctx context.Context, name string, kind holdKind, check func(*volume, *copies.VolumeCopies) error,
	open func(*volume, *copies.VolumeCopies) (string, error)) (path string, release func() error, err error) {
	h := &holder{}
	path, err = m.withRecord(ctx, name, func(v *volume, record *copies.VolumeCopies) (string, error) {
		if err := check(v, record); err != nil {
			return "", err
		}
		if err := v.takeBack(ctx, errHeld); err != nil {
			return "", err
		}
		if err := h.begin(v, kind); err != nil {
			return "", err
		}
		return open(v, record)
	})
	if err != nil {
		_ = h.end() // err is the failure that the caller needs to see
		return "", nil, err
	}
	return path, h.end, nil
}

// holder represents one hold. If the caller gives up waiting, end may be called before begin, which then fails.
type holder struct {
	mu    sync.Mutex
	v     *volume // nil unless it is held; guarded by mu
	ended bool    // guarded by mu
}

func (h *holder) begin(v *volume, kind holdKind) (err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	v.locked(func() {
		switch {
		case h.ended:
			err = context.Canceled
		case v.aborted:
			err = ErrAborted
		case v.podCount() > 0:
			err = errors.New("a pod is using the volume; stop the pod first")
		case v.holds > 0 && (kind != holdToRead || v.holdKind != holdToRead):
			err = errHeld
		default:
			h.v = v
			v.holds++
			v.holdKind = kind
		}
	})
	return err
}

// end releases the hold. The worker closes the volume afterwards. If the volume was aborted, end returns an error, but still
// releases the hold.
func (h *holder) end() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	v := h.v
	h.v = nil
	h.ended = true
	if v == nil {
		return nil
	}
	err := v.checkAborted()
	v.locked(func() {
		v.holds--
		v.announce()
	})
	v.wake.raise()
	return err
}
