package sized

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// The methods in this file must be called while holding the volume's turn. They are safe to repeat.

var errNoReplication = errors.New("this agent does not support replicated volumes")

// attach returns the volume's block device.
// If it fails, the device may still be attached. The volume is marked as open first, so its worker closes it once it is unused.
func (v *volume) attach(ctx context.Context, record *copies.VolumeCopies) (device string, err error) {
	if err := v.checkAborted(); err != nil {
		return "", err
	}
	if record.Spec.Mirror != nil && v.m.cfg.Mirror == nil {
		return "", errNoReplication
	}
	v.closed = false
	v.keepUntil = time.Time{}
	v.locked(func() { v.active = true })
	if record.Spec.Mirror != nil {
		v.state.Mirrored = true // in case the state file was unreadable
		// It also keeps the volume from being closed for a while, so that retryOpen can try
		// again.
		device, err = v.m.cfg.Mirror.Open(ctx, v.name)
		if err != nil {
			v.keepUntil = time.Now().Add(maxRetryDelay + waitTimeout)
		} else if v.openFailed {
			v.locked(v.announce) // wake the pods that have been waiting
		}
		v.openFailed = err != nil
		return device, err
	}
	if device, err = loop.Attach(v.image); err != nil {
		return "", err
	}
	return device, loop.Resize(device)
}

// retryOpen retries a failed Mirror.Open on behalf of the pods that are waiting. It reports whether they have to keep
// waiting.
func (v *volume) retryOpen(ctx context.Context, record *copies.VolumeCopies) (waiting bool) {
	pods, _ := v.users()
	if !v.openFailed || pods == 0 || v.m.own(record) == nil || v.checkServes(record) != nil {
		return false
	}
	// The error itself is dropped, because each pod gets the reason from its own call to Use.
	_, err := v.attach(ctx, record)
	return err != nil
}

// open returns the volume's device, and mounts its file system, if it has one.
// If it fails, the device may stay attached or mounted, and the worker closes the volume once it is unused.
func (v *volume) open(ctx context.Context, record *copies.VolumeCopies) (device string, err error) {
	if device, err = v.attach(ctx, record); err != nil {
		return "", err
	}
	failpoint.Here(failpoint.DiskImageAttached)
	fsType := record.Spec.FSType
	if fsType == "" {
		return device, nil
	}
	mounted, err := mounts.Check(v.mountDir)
	if err != nil {
		return "", err
	}
	if !mounted {
		if err := v.formatMirrored(record, device); err != nil {
			return "", err
		}
		if !diskimage.GrowsMounted(fsType) {
			if err := v.growFileSystem(record, device); err != nil {
				return "", err
			}
		}
		if err := diskimage.Mount(device, v.mountDir, fsType, []string{v.state.Options}); err != nil {
			return "", err
		}
		failpoint.Here(failpoint.DiskImageMounted)
	}
	return device, createDataDir(filepath.Join(v.mountDir, dataDirName))
}

// formatMirrored formats a new replicated volume. It checks the device for a file system first, because a record that was
// restored from a backup may be older than the data.
func (v *volume) formatMirrored(record *copies.VolumeCopies, device string) error {
	if record.Spec.Mirror == nil || record.Spec.Source != "" || v.filled(record) > 0 {
		return nil
	}
	if formatted, err := diskimage.Formatted(device); formatted || err != nil {
		return err
	}
	size, err := diskimage.Size(device)
	if err != nil {
		return err
	}
	if err := diskimage.Format(device, record.Spec.FSType); err != nil {
		return err
	}
	return v.note(func(s *state) { s.Capacity = size })
}

// createDataDir creates the directory that pods see, unless it exists. Like an emptyDir, it is writable by every user. It is
// prepared under a temporary name, so that a crash cannot leave it with the wrong mode.
func createDataDir(path string) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	temp := path + datadir.HalfSuffix
	if err := os.MkdirAll(temp, 0o777); err != nil {
		return err
	}
	if err := os.Chmod(temp, 0o777); err != nil { // MkdirAll applies the umask
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return datadir.Sync(filepath.Dir(path))
}

// closeIfUnused closes the volume unless a pod, a holder or a borrower is using it. It returns errPending while keepUntil
// delays that.
func (v *volume) closeIfUnused(ctx context.Context) error {
	if pods, holds := v.users(); pods+holds > 0 || v.isBorrowed() {
		return nil
	}
	if time.Now().Before(v.keepUntil) && v.checkAborted() == nil {
		return errPending
	}
	return v.close(ctx)
}

// close unmounts the volume and frees its device. The volume must have no pods and no holders.
// If it fails, the volume still counts as open, and the next call repeats the steps.
func (v *volume) close(ctx context.Context) error {
	v.dismissBorrowers()
	if !v.closed {
		if err := diskimage.Unmount(v.mountDir); err != nil {
			return err
		}
		failpoint.Here(failpoint.DiskImageUnmounted)
		v.locked(func() { v.active = false })
		if err := v.detach(ctx); err != nil {
			return err
		}
		failpoint.Here(failpoint.DiskImageDetached)
	}
	v.closed = true
	v.openFailed = false
	v.keepUntil = time.Time{}
	v.locked(func() {
		if v.aborted {
			v.aborted = false
			v.announce()
		}
	})
	return nil
}

func (v *volume) detach(ctx context.Context) error {
	if v.state.Mirrored {
		if v.m.cfg.Mirror == nil {
			return nil
		}
		return v.m.cfg.Mirror.Close(ctx, v.name)
	}
	// Any other error of Stat is ignored, and the image is detached as usual.
	if _, err := os.Stat(v.image); errors.Is(err, fs.ErrNotExist) {
		return loop.DetachBelow(v.dir) // somebody has deleted the image
	}
	return loop.Detach(v.image)
}

// drop stops replicating the copy. The saved state cannot tell whether that is necessary, because the Mirror also creates a
// device for a replica whose files are missing.
func (v *volume) drop(ctx context.Context) error {
	if v.m.cfg.Mirror == nil || v.dropped {
		return nil
	}
	err := v.m.cfg.Mirror.Drop(ctx, v.name)
	v.dropped = err == nil
	return err
}
