package sized

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// A failed step is repeated after firstRetry, doubling up to lastRetry.
	firstRetry = 250 * time.Millisecond
	lastRetry  = 20 * time.Second
	// resync is how often a worker looks whether its image is still there.
	resync = time.Minute
)

var (
	// errPending repeats a step without a report.
	errPending = errors.New("the volume waits")
	// errForgotten ends a worker.
	errForgotten = errors.New("the volume is forgotten")
)

// run is the worker. It ends with ctx, or when neither a record nor a file is left.
func (v *volume) run(ctx context.Context) {
	retry := backoff.Policy{First: firstRetry, Max: lastRetry}
	delay := retry.First
	told := ""
	for ctx.Err() == nil {
		var record *copies.VolumeCopies
		synced := v.m.synced() // before the record is read
		step, cancel := context.WithCancel(ctx)
		v.locked(func() {
			record = v.record
			v.cancelStep = cancel
		})
		v.dropIfLost(step, record, synced)
		waiting, err := inTurn(step, v, func() (bool, error) {
			err := v.step(step, record, synced)
			return v.retryOpen(step, record), err
		})
		quiet := step.Err() != nil || errors.Is(err, errPending) || errors.Is(err, errBusy) || apierrors.IsConflict(err)
		cancel()
		switch {
		case err == errForgotten:
			return
		case err == nil && !waiting:
			delay = retry.First
			told = ""
			sleep.OrWake(ctx, resync, v.wake)
			continue
		case err != nil && !quiet && err.Error() != told:
			told = err.Error()
			v.m.cfg.Log.Warn("a disk image is not as its record asks; it is tried again", "volume", v.name, "error", err)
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

// dropIfLost frees a replicated volume that the cluster has replaced while it was in use here. Its device is frozen, so this takes no turn.
func (v *volume) dropIfLost(ctx context.Context, record *copies.VolumeCopies, synced bool) {
	var err error
	switch own := v.m.own(record); {
	case v.m.cfg.Mirror == nil || !v.m.Used(v.name):
	case own == nil && synced: // Drop kills the pods only if they are frozen
		err = v.m.cfg.Mirror.Drop(ctx, v.name)
	case own != nil && record.Spec.Mirror != nil && own.State != copies.Current && (own.Size == 0 || v.m.obsolete(record)):
		err = errors.Join(v.m.Abort(v.name), v.m.cfg.Mirror.Drop(ctx, v.name))
	}
	if err != nil {
		v.m.cfg.Log.Info("a replaced copy is still in use", "volume", v.name, "error", err)
	}
}

// step brings the copy to what the record asks for.
func (v *volume) step(ctx context.Context, record *copies.VolumeCopies, synced bool) error {
	v.thawLeftover()
	var err error
	switch own := v.m.own(record); {
	case own == nil && synced:
		err = v.withoutRecord(ctx)
	case own == nil:
	case record.Removable(v.m.cfg.Node):
		err = v.remove(ctx, record)
	case own.State == copies.Retired:
		err = cmp.Or(v.closeIfUnused(ctx), v.drop(ctx))
	default:
		err = v.keep(ctx, record)
	}
	return cmp.Or(err, v.closeIfUnused(ctx))
}

// thawLeftover is for the case that the guard of a freeze was killed with its agent.
func (v *volume) thawLeftover() {
	if _, err := os.Stat(v.file(frozenFile)); err == nil {
		if mounts.At(v.mountDir) {
			diskimage.Thaw(v.mountDir)
		}
		_ = os.Remove(v.file(frozenFile)) // the next step tries again
	}
}

// withoutRecord keeps the files that no record names, and tells of them. It forgets a volume without files.
func (v *volume) withoutRecord(ctx context.Context) error {
	if _, err := os.Stat(v.dir); err == nil {
		v.tell(nil, "DiskImageWithoutRecord", "No volume has a copy in "+v.dir+". The folder stays; remove it if its data is not needed")
	}
	if pods, holds := v.users(); pods+holds > 0 {
		return nil
	}
	if err := v.closeIfUnused(ctx); err != nil {
		return err
	}
	if err := v.drop(ctx); err != nil {
		return err
	}
	_, err := os.Stat(v.dir)
	v.m.mu.Lock()
	defer v.m.mu.Unlock()
	if !os.IsNotExist(err) || v.m.own(v.record) != nil || len(v.pods) > 0 {
		return nil
	}
	delete(v.m.volumes, v.name)
	return errForgotten
}

// keep makes and grows the copy, and reports the result.
func (v *volume) keep(ctx context.Context, record *copies.VolumeCopies) error {
	size, err := v.ensureImage(ctx, record)
	if err == nil {
		err = v.fillHoles(size)
	}
	reason := "ProvisioningFailed"
	if err == nil {
		reason = "VolumeResizeFailed"
		size, err = v.grow(ctx, record, size)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return cmp.Or(v.report(ctx, record, size, reason, err), err)
}

// report writes the copy's fields of the record. A size of zero is unknown.
func (v *volume) report(ctx context.Context, record *copies.VolumeCopies, size int64, reason string, failure error) error {
	problem := ""
	lost := errors.Is(failure, errLost)
	if failure != nil && !errors.Is(failure, errPending) {
		problem = failure.Error()
	}
	if lost {
		reason = "DiskImageLost"
	}
	v.tell(record, reason, problem)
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

// tell makes a Warning of each new problem. Without a record, it is about the Node.
func (v *volume) tell(record *copies.VolumeCopies, reason, problem string) {
	if problem != "" && problem != v.problem {
		about := corev1.ObjectReference{APIVersion: "v1", Kind: "Node", Name: v.m.cfg.Node, UID: types.UID(v.m.cfg.Node)}
		if record != nil {
			about = corev1.ObjectReference{APIVersion: copies.Resource.GroupVersion().String(), Kind: "VolumeCopies", Name: v.name, UID: record.UID}
		}
		v.m.cfg.Event(about, corev1.EventTypeWarning, reason, problem)
	}
	v.problem = problem
}
