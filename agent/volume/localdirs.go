package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/moby/sys/mountinfo"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// LocalDirs manages the PersistentVolumes that are directories on this node. It is safe for concurrent use.
type LocalDirs struct {
	// Dir is their parent directory. It must be an absolute, clean path.
	Dir string
	// Node is this node's name.
	Node string
	// Update writes a volume's metadata, under the precondition of its resourceVersion.
	Update func(ctx context.Context, pv *corev1.PersistentVolume) error
}

// Make creates the volume's directory on first use. It never creates it a second time: if the directory has disappeared,
// an empty one would hide that the data is missing. Volumes that were not provisioned on this node are left alone.
func (f LocalDirs) Make(ctx context.Context, pv *corev1.PersistentVolume) error {
	if localvolume.NodeOf(pv) != f.Node || pv.Annotations[localvolume.MadeAnnotation] != "" {
		return nil
	}
	path, err := f.path(pv)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(f.Dir, 0o711); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o777); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := os.Chmod(path, 0o777); err != nil { // like an emptyDir, because pods may run as any user
		return err
	}
	if err := datadir.Sync(f.Dir); err != nil {
		return err
	}
	next := pv.DeepCopy()
	next.Annotations[localvolume.MadeAnnotation] = "true"
	return f.Update(ctx, next)
}

// Reclaim finishes the deletion of volumes that are no longer in use. It removes each directory if the reclaim policy is
// Delete, and then removes the finalizer. It is safe to repeat, even after a crash at any point.
func (f LocalDirs) Reclaim(ctx context.Context, volumes []*corev1.PersistentVolume) error {
	var errs []error
	for _, pv := range volumes {
		if localvolume.NodeOf(pv) != f.Node || pv.DeletionTimestamp == nil || !slices.Equal(pv.Finalizers, []string{localvolume.Finalizer}) {
			continue
		}
		if err := f.reclaim(ctx, pv); err != nil {
			errs = append(errs, fmt.Errorf("volume %s: %w", pv.Name, err))
		}
	}
	return errors.Join(errs...)
}

func (f LocalDirs) reclaim(ctx context.Context, pv *corev1.PersistentVolume) error {
	if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
		path, err := f.path(pv)
		if err != nil {
			return err
		}
		mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(path))
		if err != nil {
			return err
		}
		if len(mounts) > 0 {
			return fmt.Errorf("%s is a mount point inside the volume's directory; unmount it so that the directory can be removed", mounts[0].Mountpoint)
		}
		if err := os.RemoveAll(path); err != nil {
			return err
		}
		if err := datadir.Sync(f.Dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	next := pv.DeepCopy()
	next.Finalizers = nil
	return f.Update(ctx, next)
}

// path returns the volume's directory. It fails unless that is directly below Dir, so an edited object cannot point
// elsewhere.
func (f LocalDirs) path(pv *corev1.PersistentVolume) (string, error) {
	path := filepath.Join(f.Dir, pv.Name)
	if pv.Spec.Local.Path != path || filepath.Dir(path) != f.Dir {
		return "", fmt.Errorf("its directory %s is not in this agent's volume directory, %s", pv.Spec.Local.Path, f.Dir)
	}
	return path, nil
}
