package volume

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// What a volume's files and folders get in their modes besides what they have.
const (
	groupFile   = 0o660
	groupFolder = 0o770
)

// applyFSGroup gives the files in dir to the pod's fsGroup, if it has one.
func applyFSGroup(ctx context.Context, pod *corev1.Pod, dir string) error {
	group := fsGroup(pod)
	if group == nil {
		return nil
	}
	return mounts.Do(ctx, func() error { return give(ctx, dir, *group, changePolicy(pod)) })
}

func changePolicy(pod *corev1.Pod) corev1.PodFSGroupChangePolicy {
	if sc := pod.Spec.SecurityContext; sc != nil && sc.FSGroupChangePolicy != nil {
		return *sc.FSGroupChangePolicy
	}
	return corev1.FSGroupChangeAlways
}

// give makes all that is in the folder the group's, to read and to write, and what is made there later too. With
// OnRootMismatch it looks at the folder alone, and leaves everything if that is right. The folder itself comes last, so that
// one that is right stands for all that is in it. Links are not followed.
func give(ctx context.Context, dir string, group int64, policy corev1.PodFSGroupChangePolicy) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	top, err := root.Stat(".")
	if err != nil {
		return err
	}
	if policy == corev1.FSGroupChangeOnRootMismatch && given(top, group) {
		return nil
	}
	err = fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		err = cmp.Or(ctx.Err(), err)
		if err == nil && path != "." {
			err = giveOne(root, path, group)
		}
		if errors.Is(err, fs.ErrNotExist) { // it went while we looked; what follows is still there
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	return giveOne(root, ".", group)
}

func given(info fs.FileInfo, group int64) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int64(stat.Gid) == group && info.Mode()&os.ModeSetgid != 0 && info.Mode()&groupFolder == groupFolder
}

func giveOne(root *os.Root, path string, group int64) error {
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
		mode |= groupFolder | os.ModeSetgid
	case info.Mode().IsRegular():
		mode |= groupFile
	default:
		return nil
	}
	return root.Chmod(filepath.Clean(path), mode)
}
