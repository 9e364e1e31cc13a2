package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	mountutils "k8s.io/mount-utils"
	"k8s.io/utils/exec"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/linux/mounts"
)

const localPlugin = "local-volume"

// mountLocal mounts a PersistentVolume of the type local, whose path is a directory or a block device. If it fails after
// mounting a device, the mount stays for the next attempt, or until Unmount.
func mountLocal(ctx context.Context, r request, pv *corev1.PersistentVolume) (string, error) {
	path := r.set.node.Paths.OnMachine(pv.Spec.Local.Path)
	info, err := mounts.Await(ctx, func() (fs.FileInfo, error) { return os.Stat(path) })
	if errors.Is(err, fs.ErrNotExist) && localvolume.NodeOf(pv) != "" {
		return "", fmt.Errorf("%w; run holt volume list to see whether another node has the data", err)
	}
	if err != nil {
		return "", err
	}
	place := r.set.volumeDir(localPlugin, pv.Name)
	device := info.Mode().Type() == fs.ModeDevice
	switch {
	case isBlock(pv) && device:
		return r.set.linkDevice(localPlugin, pv.Name, path)
	case isBlock(pv):
		return "", fmt.Errorf("its volumeMode is Block, but the local path %s is not a block device", path)
	case device:
		if err := mounts.Do(ctx, func() error { return mountDevice(path, place, pv, r.claimReadOnly()) }); err != nil {
			return "", err
		}
		path = place
	case !info.IsDir():
		return "", fmt.Errorf("the local path %s is neither a directory nor a block device", path)
	}
	if !r.claimReadOnly() {
		if err := applyFSGroup(ctx, r.pod, path); err != nil {
			return "", err
		}
	}
	return place, bind(ctx, path, place, pv.Spec.MountOptions...)
}

// deviceLocks keeps two pods from formatting one device at the same time. It has a *sync.Mutex for each path.
var deviceLocks sync.Map

// mountDevice formats a device that has no file system and no partition table, and mounts it. It runs blkid, mkfs, fsck and
// mount. A failed mount check counts as not mounted. That cannot cause formatting, which depends only on what blkid finds.
func mountDevice(device, at string, pv *corev1.PersistentVolume, readOnly bool) error {
	lock, _ := deviceLocks.LoadOrStore(device, new(sync.Mutex))
	lock.(*sync.Mutex).Lock()
	defer lock.(*sync.Mutex).Unlock()
	if mounts.At(at) {
		return nil
	}
	if err := os.MkdirAll(at, 0o750); err != nil {
		return err
	}
	mounter := mountutils.NewSafeFormatAndMount(&mountutils.Mounter{}, exec.New())
	format, err := mounter.GetDiskFormat(device)
	if err != nil {
		return fmt.Errorf("blkid %s: %w; the node needs the util-linux package", device, err)
	}
	if format == "" && readOnly {
		return errors.New("the device has no file system, and cannot be formatted because the claim is mounted read-only")
	}
	return mounter.FormatAndMount(device, at, ptr.Deref(pv.Spec.Local.FSType, ""), slices.Clone(pv.Spec.MountOptions))
}
