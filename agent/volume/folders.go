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

// Folders are the persistent volumes that are folders of this node. It may be used by any goroutine.
type Folders struct {
	// Dir is where they are: absolute and clean.
	Dir string
	// Node is this node's name.
	Node string
	// Update writes a volume's metadata, under the precondition of its resourceVersion.
	Update func(ctx context.Context, pv *corev1.PersistentVolume) error
}

// Make makes the volume's folder if that was not done yet. One that was made and is missing is an error: its data is lost,
// which an empty folder would hide. Volumes that were not provisioned here are left alone.
func (f Folders) Make(ctx context.Context, pv *corev1.PersistentVolume) error {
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
	if err := os.Chmod(path, 0o777); err != nil { // as an emptyDir: pods run as whomever they like
		return err
	}
	if err := datadir.Sync(f.Dir); err != nil {
		return err
	}
	next := pv.DeepCopy()
	next.Annotations[localvolume.MadeAnnotation] = "true"
	return f.Update(ctx, next)
}

// Reclaim ends volumes that are to go and that nothing uses: their folders are removed, unless they are to be retained, and
// then the volumes are let go. It may be repeated, and after a crash at any point.
func (f Folders) Reclaim(ctx context.Context, volumes []*corev1.PersistentVolume) error {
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

func (f Folders) reclaim(ctx context.Context, pv *corev1.PersistentVolume) error {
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
			return fmt.Errorf("%s is mounted in its folder; it is not removed before that is unmounted", mounts[0].Mountpoint)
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

// path is the volume's folder: right below Dir, whatever the object says.
func (f Folders) path(pv *corev1.PersistentVolume) (string, error) {
	path := filepath.Join(f.Dir, pv.Name)
	if pv.Spec.Local.Path != path || filepath.Dir(path) != f.Dir {
		return "", fmt.Errorf("its folder is %s on another data folder than this agent's, %s", pv.Spec.Local.Path, f.Dir)
	}
	return path, nil
}
