package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/moby/sys/mountinfo"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/dirtree"
)

// LocalDirs creates and removes the directories of the local volumes on this node. It is safe for concurrent use.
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
	path, err := f.Path(pv)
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

// Path returns the volume's directory. It fails unless that is directly below Dir, so an edited object cannot point
// elsewhere.
func (f LocalDirs) Path(pv *corev1.PersistentVolume) (string, error) {
	path := filepath.Join(f.Dir, pv.Name)
	if pv.Spec.Local.Path != path || filepath.Dir(path) != f.Dir {
		return "", fmt.Errorf("its directory %s is not in this agent's volume directory, %s", pv.Spec.Local.Path, f.Dir)
	}
	return path, nil
}

// removedPrefix begins the name of a directory that is being removed. No volume's name begins with a dot.
const removedPrefix = ".removed-"

// Remove erases a volume's directory, if it exists. It first renames the directory, so that a crash cannot leave a part of the
// files under the volume's name, where a restored record would take them for all of the data.
func (f LocalDirs) Remove(name string) error {
	removed := filepath.Join(f.Dir, removedPrefix+name)
	if err := removeUnmounted(removed); err != nil {
		return err
	}
	path := filepath.Join(f.Dir, name)
	err := CheckNoMount(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	err = os.Rename(path, removed)
	if errors.Is(err, syscall.ENOSPC) { // a deletion has to work on a full disk
		removed = path
	} else if err != nil {
		return err
	}
	if err := datadir.Sync(f.Dir); err != nil {
		return err
	}
	if err := dirtree.RemoveAll(removed); err != nil {
		return err
	}
	return datadir.Sync(f.Dir)
}

// FinishRemovals erases what an interrupted Remove has left.
func (f LocalDirs) FinishRemovals() error {
	entries, err := os.ReadDir(f.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), removedPrefix) {
			err = errors.Join(err, removeUnmounted(filepath.Join(f.Dir, e.Name())))
		}
	}
	return err
}

func removeUnmounted(dir string) error {
	err := CheckNoMount(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return dirtree.RemoveAll(dir)
}

// ErrMountInside is wrapped by the error of CheckNoMount.
var ErrMountInside = errors.New("is a mount point in the volume's directory; unmount it")

// CheckNoMount fails if anything is mounted inside a directory, because removing it would then delete files on another file
// system.
func CheckNoMount(dir string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return err
	}
	mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
	if err == nil && len(mounts) > 0 {
		return fmt.Errorf("%s %w", mounts[0].Mountpoint, ErrMountInside)
	}
	return err
}
