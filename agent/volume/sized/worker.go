package sized

import (
	"context"
	"errors"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// A failed step is repeated after minRetryDelay, doubling up to maxRetryDelay.
	minRetryDelay = 250 * time.Millisecond
	maxRetryDelay = 20 * time.Second
	// resyncInterval is how often an idle worker checks that its image is still there.
	resyncInterval = time.Minute
)

var (
	// errPending makes the worker repeat the step without reporting a problem.
	errPending = errors.New("the volume is not ready yet")
	// errForgotten stops the worker.
	errForgotten = errors.New("the volume is forgotten")
)

// run is the volume's worker. It returns when ctx is canceled, or when the volume has neither a record nor any files. It
// retries a failed step with a backoff, and logs the error unless it is expected or a repetition.
func (v *volume) run(ctx context.Context) {
	retry := backoff.Policy{First: minRetryDelay, Max: maxRetryDelay}
	delay := retry.First
	lastLogged := ""
	for ctx.Err() == nil {
		var record *copies.VolumeCopies
		// Check this before reading the record. In the other order, a record that is about to arrive could look deleted.
		synced := v.m.synced()
		stepCtx, cancel := context.WithCancel(ctx)
		v.locked(func() {
			record = v.record
			v.cancelStep = cancel
		})
		// dropIfLost logs its own failure, and is called again in the next round.
		v.dropIfLost(stepCtx, record, synced)
		waiting, err := inTurn(stepCtx, v, func() (bool, error) {
			err := v.step(stepCtx, record, synced)
			podsWaiting := v.retryOpen(stepCtx, record) // even if the step has failed
			return podsWaiting, err
		})
		quiet := stepCtx.Err() != nil || errors.Is(err, errPending) || errors.Is(err, errBusy) || apierrors.IsConflict(err)
		cancel()

		switch {
		case err == errForgotten:
			return
		case err == nil && !waiting:
			delay = retry.First
			lastLogged = ""
			sleep.OrWake(ctx, resyncInterval, v.wake)
			continue
		case err != nil && !quiet && err.Error() != lastLogged:
			lastLogged = err.Error()
			v.m.cfg.Log.Warn("cannot reconcile a disk image; will retry", "volume", v.name, "error", err)
		}
		if waiting {
			delay = retry.First
		}
		sleep.OrWake(ctx, delay, v.wake)
		delay = retry.Next(delay)
	}
}

func (m *Manager) synced() bool {
	select {
	case <-m.cfg.Synced:
		return true
	default:
		return false
	}
}

// dropIfLost frees a replicated copy that the cluster has replaced while it was in use on this node. It does not take the
// turn, because the device is frozen, and the goroutine that holds the turn may be blocked on it. A failure is only logged,
// because the worker calls it again before each step.
func (v *volume) dropIfLost(ctx context.Context, record *copies.VolumeCopies, synced bool) {
	var err error
	switch own := v.m.own(record); {
	case v.m.cfg.Mirror == nil || !v.m.Used(v.name):
	case own == nil && synced: // Drop kills the pods only if they are frozen
		err = v.m.cfg.Mirror.Drop(ctx, v.name)
	case own != nil && record.Spec.Mirror != nil && own.State != copies.Current && (own.Size == 0 || v.m.obsolete(record)):
		// Kill the pods before Drop unblocks their writes. If the device is frozen, Drop kills them again and stops if it
		// cannot.
		abortErr := v.m.Abort(v.name)
		dropErr := v.m.cfg.Mirror.Drop(ctx, v.name)
		err = errors.Join(abortErr, dropErr)
	}
	if err != nil {
		v.m.cfg.Log.Info("a replaced copy is still in use", "volume", v.name, "error", err)
	}
}

// step brings the copy in line with its record. synced is true if all records have arrived, so a missing record does not
// exist.
func (v *volume) step(ctx context.Context, record *copies.VolumeCopies, synced bool) error {
	// Continue after a failed thaw, so that the volume can still be closed or removed. The error makes the worker retry.
	thawErr := v.thawIfLeftFrozen()
	var err error
	switch own := v.m.own(record); {
	case own == nil && synced:
		err = v.withoutRecord(ctx)
	case own == nil:
		// The record may still arrive.
	case record.Removable(v.m.cfg.Node):
		err = v.remove(ctx)
	case own.State == copies.Retired:
		err = v.retire(ctx)
	default:
		err = v.keep(ctx, record)
	}

	// Close the volume even after a failure. The step may have opened it, and holders leave the closing to the worker.
	closeErr := v.closeIfUnused(ctx)
	if err != nil {
		return err
	}
	if closeErr != nil {
		return closeErr
	}
	return thawErr
}

// retire takes a Retired copy out of service, but keeps its files.
func (v *volume) retire(ctx context.Context) error {
	// Drop the copy even if closing fails, because Mirror.Drop is what unblocks a frozen device.
	closeErr := v.closeIfUnused(ctx)
	dropErr := v.drop(ctx)
	if closeErr != nil {
		return closeErr
	}
	return dropErr
}

// withoutRecord handles a volume that has no record. It keeps the files and warns about them. If there are no files either,
// it forgets the volume.
func (v *volume) withoutRecord(ctx context.Context) error {
	// A full disk can keep the marker from being written, and the replication has to stop all the same.
	keepErr := v.keepUnclaimed(ctx)
	if err := v.shutDown(ctx); err != nil {
		return err
	}
	return keepErr
}

// shutDown closes a volume that has no record once it is unused, and returns errForgotten if it has no files.
func (v *volume) shutDown(ctx context.Context) error {
	if pods, holds := v.users(); pods+holds > 0 {
		return nil
	}
	if err := v.closeIfUnused(ctx); err != nil {
		return err
	}
	if err := v.drop(ctx); err != nil {
		return err
	}
	// Forget the volume only if its directory is certainly gone. After any other error of Stat, the volume is kept.
	_, err := os.Stat(v.dir)
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	if !os.IsNotExist(err) || v.m.own(v.record) != nil || len(v.pods) > 0 {
		return nil
	}
	delete(v.m.volumes, v.name)
	return errForgotten
}

// keepUnclaimed protects an image that has no record from the next record with its name, and warns about it. It erases only
// what is incomplete: the target of a move, and whatever a crash has left while an image was being created or erased.
func (v *volume) keepUnclaimed(ctx context.Context) error {
	exists, err := v.hasImage()
	switch {
	case err != nil:
		return err
	case !exists && v.m.cfg.Trash.Has(v.name):
		return v.erase(ctx)
	case !exists:
		return removeFile(v.image + datadir.HalfSuffix)
	}
	marks, err := readMarkers(v.dir)
	if err != nil {
		return err
	}
	if marks[partial] {
		return v.erase(ctx)
	}
	if !v.m.cfg.Trash.Has(v.name) {
		v.warn(nil, "DiskImageWithoutRecord",
			"The directory "+v.dir+" does not belong to any volume, but it may hold the only copy of a volume's data, so Holt keeps it. "+
				"To see the next steps, run: holt volume list --node "+v.m.cfg.Node)
	}
	return v.mark(unclaimed)
}

// keep creates and grows the copy, and reports the result in the record.
func (v *volume) keep(ctx context.Context, record *copies.VolumeCopies) error {
	// It is reported in the record, and then returned so that run retries.
	size, err := v.ensureImage(ctx, record)
	if err == nil {
		err = v.fillHoles(ctx, record, size)
	}
	reason := "ProvisioningFailed"
	if err == nil {
		reason = "VolumeResizeFailed"
		size, err = v.grow(ctx, record, size)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if reportErr := v.report(ctx, record, size, reason, err); reportErr != nil {
		return reportErr
	}
	return err
}

// report writes the copy's size and failure, which may be nil, to the record. A size of zero means unknown. reason is used
// for the Event about a failure.
func (v *volume) report(ctx context.Context, record *copies.VolumeCopies, size int64, reason string, failure error) error {
	problem := ""
	lost := errors.Is(failure, errLost)
	if failure != nil && !errors.Is(failure, errPending) {
		problem = failure.Error()
	}
	if lost {
		reason = "DiskImageLost"
	}
	v.warn(record, reason, problem)
	next := record.DeepCopy()
	own := v.m.own(next)
	if record.Spec.Mirror == nil || own.Size == 0 || v.m.cfg.Mirror == nil { // otherwise Mirror reports
		own.Problem = problem
		own.Failed = lost
	}
	own.Size = max(own.Size, size)
	if size > 0 && own.State == copies.Current {
		next.Spec.Capacity = v.filled(record)
	}
	if *own == *v.m.own(record) && next.Spec.Capacity == record.Spec.Capacity {
		return nil
	}
	return v.m.cfg.API.Update(ctx, next)
}

// warn emits a Warning Event if the problem is new. Without a record, the Event is about the Node.
func (v *volume) warn(record *copies.VolumeCopies, reason, problem string) {
	if problem != "" && problem != v.problem {
		about := corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: v.m.cfg.Node, UID: types.UID(v.m.cfg.Node)}
		if record != nil {
			about = corev1.ObjectReference{APIVersion: copies.Resource.GroupVersion().String(), Kind: "VolumeCopies", Name: v.name, UID: record.UID}
		}
		v.m.cfg.Event(about, corev1.EventTypeWarning, reason, problem)
	}
	v.problem = problem
}
