package sized

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/sleep"
)

// ErrNoData is returned by Borrow for a volume that has never been formatted.
var ErrNoData = errors.New("the volume has no data yet, because no pod has used it")

// The reasons for taking a volume back from its borrowers.
var (
	errLastPodLeft = errors.New("the last pod that used the volume has stopped")
	errRemount     = errors.New("the volume must be mounted again, to expand it or to apply a pod's mount options")
	errClosing     = errors.New("the volume is being taken out of service on this node")
	errStopping    = errors.New("the agent is stopping")
)

// recallTimeout is how long a borrower gets to close its files before the volume is closed without its consent.
const recallTimeout = 2 * time.Second

// borrower represents one call of Borrow.
type borrower struct {
	cancel   context.CancelCauseFunc
	released chan struct{}

	// Guarded by Manager.mu.
	recalled bool
	failure  error // why the data that was read cannot be trusted
}

// Borrow gives read access to a volume, whether or not pods use it. path is the directory that pods see, or the block
// device. If no pod has the volume open, Borrow opens it, which for a replicated volume works only on the primary. It never
// formats a volume.
//
// A borrower gives way to everybody else. borrowed is derived from ctx, and is canceled with an explanatory cause when the
// volume is aborted, deleted, moved, held or needed on another node, or when its last pod leaves. The caller must then close
// its files and call release at once. release fails if the data that was read cannot be trusted, as after an abort.
// If Borrow fails, release must not be called.
func (m *Manager) Borrow(ctx context.Context, name string) (path string, borrowed context.Context, release func() error, err error) {
	v, err := m.awaitImage(ctx, name)
	if err != nil {
		return "", nil, nil, err
	}
	record, err := m.read(ctx, name) // not in the turn, where a slow server would delay pods
	if err != nil {
		return "", nil, nil, err
	}
	borrowed, cancel := context.WithCancelCause(ctx)
	b := &borrower{cancel: cancel, released: make(chan struct{})}
	release = func() error { return v.endBorrow(b) }

	// Retry a failed Mirror.Open for a while, and leave the turn to others in between.
	deadline := time.Now().Add(maxRetryDelay)
	for {
		path, err = inTurn(borrowed, v, func() (string, error) { return v.lend(borrowed, b, record) })
		_, isPromoting := errors.AsType[promotionError](err)
		if !isPromoting || time.Now().After(deadline) || !sleep.For(borrowed, minRetryDelay) {
			break
		}
	}
	if cause := context.Cause(borrowed); cause != nil {
		err = cause
	}
	if err != nil {
		_ = release() // err is the failure that the caller needs to see
		return "", nil, nil, err
	}
	return path, borrowed, release, nil
}

// promotionError is a failure of Mirror.Open, which may succeed later.
type promotionError struct{ error }

func (e promotionError) Unwrap() error { return e.error }

// lend registers a borrower and opens the volume for it. It is safe to repeat. The caller holds the turn.
func (v *volume) lend(ctx context.Context, b *borrower, record *copies.VolumeCopies) (path string, err error) {
	// As in withRecord, do not reuse a mount that the previous agent left without users.
	if err := v.closeIfUnused(ctx); err != nil && err != errPending {
		return "", err
	}
	if err := v.checkServes(record); err != nil {
		return "", err
	}
	if err := v.checkHasData(record); err != nil {
		return "", err
	}
	if err := v.addBorrower(ctx, b, record); err != nil {
		return "", err
	}
	// A failed promotion must not keep the volume open after the borrower has left, because that would delay a failover.
	keepUntil := v.keepUntil
	path, err = v.serve(ctx, record)
	v.keepUntil = keepUntil
	if err != nil && v.openFailed {
		return "", promotionError{err}
	}
	return path, err
}

// checkHasData returns ErrNoData if opening the volume would format it. It also looks at the image, because a record that was
// restored from a backup may be older than the data.
func (v *volume) checkHasData(record *copies.VolumeCopies) error {
	if record.Spec.Mirror == nil || record.Spec.Source != "" || v.filled(record) > 0 {
		return nil
	}
	if formatted, err := diskimage.Formatted(v.image); formatted || err != nil {
		return err
	}
	return ErrNoData
}

func (v *volume) addBorrower(ctx context.Context, b *borrower, record *copies.VolumeCopies) error {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	switch {
	case ctx.Err() != nil: // the borrower may have been released already
		return ctx.Err()
	case v.aborted:
		return ErrAborted
	case v.holds > 0:
		return errHeld
	}
	if err := v.checkLendable(record); err != nil {
		return err
	}
	// Observe may have received a newer record since this one was read, and will not see that record again.
	if err := v.checkLendable(v.record); err != nil {
		return err
	}
	v.borrowers[b] = true
	return nil
}

// checkLendable fails if a record, which may be nil, does not allow borrowing the volume. The caller holds Manager.mu.
func (v *volume) checkLendable(record *copies.VolumeCopies) error {
	own := v.m.own(record)
	switch {
	case own == nil:
		return errNoCopy
	case record.DeletionTimestamp != nil:
		return errors.New("the volume is being deleted")
	case moving(record) || (own.MoveTo != "" && v.podCount() == 0):
		return errors.New("the volume is being moved to another node")
	case record.Spec.Mirror != nil && record.Spec.Mirror.Primary != v.m.cfg.Node:
		return fmt.Errorf("node %s is the volume's primary, so this node cannot read it", record.Spec.Mirror.Primary)
	case !record.Spec.Serves(v.m.cfg.Node):
		return errors.New("this node's copy has failed or may be missing writes; run holt volume list to see where the volume is")
	}
	return volumedata.CheckNotMisplaced(record)
}

// endBorrow releases a borrower, and is safe to repeat. The worker closes the volume afterwards.
func (v *volume) endBorrow(b *borrower) error {
	b.cancel(nil)
	defer v.wake.raise()
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	if v.borrowers[b] {
		delete(v.borrowers, b)
		close(b.released)
	}
	return b.failure
}

// recall asks all borrowers to release the volume. The caller holds Manager.mu.
func (v *volume) recall(cause error) {
	for b := range v.borrowers {
		b.recalled = true
		b.cancel(cause)
		if cause == ErrAborted {
			b.failure = cause
		}
	}
}

func (m *Manager) recallAll(cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.volumes {
		v.recall(cause)
	}
}

// isBorrowed reports whether the volume has a borrower that has not been recalled.
func (v *volume) isBorrowed() bool {
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	for b := range v.borrowers {
		if !b.recalled {
			return true
		}
	}
	return false
}

// onlyBorrowed reports whether a volume has borrowers, but neither a pod nor a holder.
func (m *Manager) onlyBorrowed(name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	v := m.volumes[name]
	return v != nil && len(v.borrowers) > 0 && v.holds == 0 && v.podCount() == 0
}

// takeBack closes the volume if only borrowers keep it open. The caller holds the turn.
func (v *volume) takeBack(ctx context.Context, cause error) error {
	if !v.m.onlyBorrowed(v.name) {
		return nil
	}
	v.locked(func() { v.recall(cause) })
	return v.close(ctx)
}

// needsRemount reports whether a pod cannot use the file system as it was mounted for a borrower. The caller holds the turn.
func (v *volume) needsRemount(record *copies.VolumeCopies, use Use) bool {
	awaitsGrowth := v.filled(record) < v.m.own(record).Size && !diskimage.GrowsMounted(record.Spec.FSType)
	return !use.Block && (awaitsGrowth || strings.Join(use.Options, ",") != v.state.Options)
}

// dismissBorrowers recalls the borrowers, and gives them recallTimeout to close their files. The caller holds the turn, and
// is about to close the volume.
func (v *volume) dismissBorrowers() {
	var borrowers []*borrower
	v.locked(func() {
		v.recall(errClosing)
		borrowers = slices.Collect(maps.Keys(v.borrowers))
	})
	deadline := time.Now().Add(recallTimeout)
	for _, b := range borrowers {
		select {
		case <-b.released:
		case <-time.After(time.Until(deadline)):
		}
	}
	// A late borrower may find an empty mount point, and must not take that for the volume's content.
	v.locked(func() {
		for b := range v.borrowers {
			if b.failure == nil {
				b.failure = errors.New("the volume was closed while it was being read")
			}
		}
		clear(v.borrowers)
	})
}
