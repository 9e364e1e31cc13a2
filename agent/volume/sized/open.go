package sized

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// The methods in this file need the volume's turn, and may be repeated.

var errNoMirror = errors.New("this agent cannot run replicated volumes")

// attach returns the volume's block device.
func (v *volume) attach(ctx context.Context, record *copies.VolumeCopies) (device string, err error) {
	if err := v.checkAborted(); err != nil {
		return "", err
	}
	if record.Spec.Mirror != nil && v.m.cfg.Mirror == nil {
		return "", errNoMirror
	}
	v.closed = false
	v.keepUntil = time.Time{}
	v.locked(func() { v.active = true })
	if record.Spec.Mirror != nil {
		v.state.Mirrored = true // also if the state was unreadable
		if device, err = v.m.cfg.Mirror.Open(ctx, v.name); err != nil {
			v.keepUntil = time.Now().Add(lastRetry + patience)
		} else if v.refused {
			v.locked(v.announce)
		}
		v.refused = err != nil
		return device, err
	}
	if device, err = loop.Attach(v.image); err != nil {
		return "", err
	}
	return device, loop.Resize(device)
}

// retryOpen repeats a refused Mirror.Open for the pods that wait. It reports whether they must wait on.
func (v *volume) retryOpen(ctx context.Context, record *copies.VolumeCopies) (waiting bool) {
	if pods, _ := v.users(); !v.refused || pods == 0 || v.m.own(record) == nil || v.checkServes(record) != nil {
		return false
	}
	_, err := v.attach(ctx, record)
	return err != nil
}

// open returns the volume's device, and mounts its file system, if it has one.
func (v *volume) open(ctx context.Context, record *copies.VolumeCopies) (device string, err error) {
	if device, err = v.attach(ctx, record); err != nil {
		return "", err
	}
	failpoint.Here(failpoint.DiskImageAttached)
	fsType := record.Spec.FSType
	if fsType == "" {
		return device, nil
	}
	if !mounts.At(v.mountDir) {
		err = v.formatMirrored(record, device)
		if err == nil && !diskimage.GrowsMounted(fsType) {
			err = v.growFileSystem(record, device)
		}
		if err == nil {
			err = diskimage.Mount(device, v.mountDir, fsType, []string{v.state.Options})
		}
		if err != nil {
			return "", err
		}
		failpoint.Here(failpoint.DiskImageMounted)
	}
	return device, makeDataFolder(filepath.Join(v.mountDir, dataFolder))
}

// formatMirrored formats a new replicated volume. It looks at the device first, because a record may be older than the data.
func (v *volume) formatMirrored(record *copies.VolumeCopies, device string) error {
	if record.Spec.Mirror == nil || record.Spec.Source != "" || v.filled(record) > 0 {
		return nil
	}
	if formatted, err := diskimage.Formatted(device); formatted || err != nil {
		return err
	}
	size, err := diskimage.Size(device)
	if err == nil {
		err = diskimage.Format(device, record.Spec.FSType)
	}
	if err != nil {
		return err
	}
	return v.note(func(s *state) { s.Capacity = size })
}

// makeDataFolder makes the folder that pods see. Every user may write to it, as to an emptyDir.
func makeDataFolder(path string) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	half := path + datadir.HalfSuffix
	if err := cmp.Or(os.MkdirAll(half, 0o777), os.Chmod(half, 0o777)); err != nil {
		return err
	}
	return cmp.Or(os.Rename(half, path), datadir.Sync(filepath.Dir(path)))
}

// closeIfUnused closes the volume unless a pod or a holder has it.
func (v *volume) closeIfUnused(ctx context.Context) error {
	if pods, holds := v.users(); pods+holds > 0 {
		return nil
	}
	if time.Now().Before(v.keepUntil) && v.checkAborted() == nil {
		return errPending
	}
	return v.close(ctx)
}

// close unmounts the volume, and frees its device. It has no users.
func (v *volume) close(ctx context.Context) error {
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
	v.refused = false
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
	if _, err := os.Stat(v.image); errors.Is(err, fs.ErrNotExist) {
		return loop.DetachBelow(v.dir) // somebody has deleted the image
	}
	return loop.Detach(v.image)
}

// drop ends the replication of a copy.
func (v *volume) drop(ctx context.Context) error {
	if !v.state.Mirrored || v.m.cfg.Mirror == nil || v.dropped {
		return nil
	}
	err := v.m.cfg.Mirror.Drop(ctx, v.name)
	v.dropped = err == nil
	return err
}
