package volume

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// The permission bits that fsGroup adds to a volume's files and directories.
const (
	groupFileBits = 0o660
	groupDirBits  = 0o770
)

// applyFSGroup changes the group of the files in dir to the pod's fsGroup, if it has one.
func applyFSGroup(ctx context.Context, pod *corev1.Pod, dir string) error {
	group := fsGroup(pod)
	if group == nil {
		return nil
	}
	return mounts.Do(ctx, func() error { return setGroup(ctx, dir, *group, changePolicy(pod)) })
}

func changePolicy(pod *corev1.Pod) corev1.PodFSGroupChangePolicy {
	if sc := pod.Spec.SecurityContext; sc != nil && sc.FSGroupChangePolicy != nil {
		return *sc.FSGroupChangePolicy
	}
	return corev1.FSGroupChangeAlways
}

// setGroup makes everything in dir owned, readable and writable by the group, and sets the setgid bit so that new files
// inherit the group. With OnRootMismatch it checks only dir itself, and does nothing if that is already correct. That is
// why dir is changed last: after an interruption, it must not look finished. Symbolic links are not followed.
func setGroup(ctx context.Context, dir string, group int64, policy corev1.PodFSGroupChangePolicy) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	top, err := root.Stat(".")
	if err != nil {
		return err
	}
	if policy == corev1.FSGroupChangeOnRootMismatch && hasGroup(top, group) {
		return nil
	}
	err = fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil && path != "." {
			err = setGroupOfEntry(root, path, group)
		}
		if errors.Is(err, fs.ErrNotExist) { // the entry was deleted during the walk; continue with the others
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return setGroupOfEntry(root, ".", group)
}

func hasGroup(info fs.FileInfo, group int64) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int64(stat.Gid) == group && info.Mode()&os.ModeSetgid != 0 && info.Mode()&groupDirBits == groupDirBits
}

func setGroupOfEntry(root *os.Root, path string, group int64) error {
	info, err := root.Lstat(path)
	if err != nil {
		return err
	}
	if err := root.Lchown(path, -1, int(group)); err != nil {
		return err
	}
	mode := info.Mode().Perm() | info.Mode()&(os.ModeSetuid|os.ModeSticky|os.ModeSetgid)
	switch {
	case info.IsDir():
		mode |= groupDirBits | os.ModeSetgid
	case info.Mode().IsRegular():
		mode |= groupFileBits
	default:
		return nil
	}
	return root.Chmod(filepath.Clean(path), mode)
}
