package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume/sized"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// mountSized bind-mounts a volume of Holt's own driver. It uses the paths of a CSI volume, because backup tools look there.
// If a step after Use fails, the volume stays in use until releaseSized is called.
func mountSized(ctx context.Context, r request, pv *corev1.PersistentVolume) (string, error) {
	if r.set.node.Sized == nil {
		return "", errors.New("this node does not support disk images")
	}
	if pv.Spec.CSI.VolumeHandle != pv.Name {
		return "", fmt.Errorf("the volumeHandle must match the PersistentVolume's name when the driver is %s", copies.Driver)
	}
	path, err := r.set.node.Sized.Use(ctx, sized.Use{Pod: r.pod.UID, Name: pv.Name, Options: pv.Spec.MountOptions, Block: isBlock(pv),
		Alone: slices.Contains(pv.Spec.AccessModes, corev1.ReadWriteOncePod)})
	if err != nil {
		return "", err
	}
	mountDir, device := r.set.sizedPlaces(pv.Name)
	place := mountDir
	options := pv.Spec.MountOptions
	switch {
	case isBlock(pv): // a link to the device itself could lead to another volume after a reboot
		err = bind(ctx, path, device)
		if err == nil {
			place, err = r.set.linkDevice(csiPlugin, pv.Name, device)
		}
	case r.claimReadOnly() || pv.Spec.CSI.ReadOnly:
		err = bind(ctx, path, mountDir, append(slices.Clone(options), "ro")...)
	default:
		err = applyFSGroup(ctx, r.pod, path)
		if err == nil {
			err = bind(ctx, path, mountDir, options...)
		}
	}
	failpoint.Here(failpoint.DiskImageBound)
	return place, err
}

// sizedPlaces returns where the pod has a volume's directory, and where it has a block volume's device.
func (s *Set) sizedPlaces(name string) (mountDir, device string) {
	return filepath.Join(s.volumeDir(csiPlugin, name), "mount"), filepath.Join(s.node.Paths.Plugins(), copies.Driver, string(s.pod)+"_"+name)
}

// isSized reports whether the volume at a place is a disk image.
func (s *Set) isSized(place string) bool {
	return s.node.Sized != nil && slices.Contains(s.node.Sized.Uses(s.pod), CSIName(place))
}

// releaseSized removes the pod's mounts of disk images, and releases the volumes. A volume that cannot be unmounted is not
// released. It does not stop the others, and the error lists every failure.
func (s *Set) releaseSized(ctx context.Context) (errs error) {
	if s.node.Sized == nil {
		return nil
	}
	for _, name := range s.node.Sized.Uses(s.pod) {
		mountDir, device := s.sizedPlaces(name)
		// A volume uses only one of the two paths. Both are tried, even if the first fails.
		err := errors.Join(unbind(ctx, mountDir), unbind(ctx, device))
		if err == nil {
			_ = unix.Rmdir(filepath.Dir(mountDir)) // best effort; a leftover directory does not keep the volume in use
			failpoint.Here(failpoint.DiskImageUnbound)
			err = s.node.Sized.Release(ctx, s.pod, name)
		}
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("volume %q: %w", name, err))
		}
	}
	return errs
}

// unbind undoes bind.
func unbind(ctx context.Context, at string) error {
	if err := mounts.Detach(ctx, at); err != nil {
		return err
	}
	if err := os.Remove(at); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
