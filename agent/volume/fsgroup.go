package volume

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/linux/dirtree"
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
	top, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if policy == corev1.FSGroupChangeOnRootMismatch && hasGroup(top, group) {
		return nil
	}
	enter := func(e dirtree.Entry) (isDir bool, err error) {
		if e.Name == "." {
			return true, nil
		}
		isDir, err = setGroupOfEntry(e, group)
		if errors.Is(err, fs.ErrNotExist) { // the entry was deleted during the walk; continue with the others
			return false, nil
		}
		return isDir, e.Wrap(err)
	}
	leave := func(e dirtree.Entry) error {
		if e.Name != "." {
			return nil
		}
		_, err := setGroupOfEntry(e, group)
		return e.Wrap(err)
	}
	return dirtree.Walk(ctx, dir, dirtree.Visitor{Enter: enter, Leave: leave})
}

func hasGroup(info fs.FileInfo, group int64) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int64(stat.Gid) == group && info.Mode()&os.ModeSetgid != 0 && info.Mode()&groupDirBits == groupDirBits
}

// setGroupOfEntry works on a descriptor, because another pod may replace the entry with a link, which chmod would follow.
func setGroupOfEntry(e dirtree.Entry, group int64) (isDir bool, err error) {
	fd, err := unix.Openat(int(e.Dir.Fd()), e.Name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, os.NewSyscallError("open", err)
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return false, os.NewSyscallError("stat", err)
	}
	if err := unix.Fchownat(fd, "", -1, int(group), unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return false, os.NewSyscallError("chown", err)
	}
	mode := st.Mode & 0o7777
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		isDir = true
		mode |= groupDirBits | unix.S_ISGID
	case unix.S_IFREG:
		mode |= groupFileBits
	default:
		return false, nil
	}
	// fchmod does not accept a descriptor that was opened with O_PATH.
	return isDir, os.NewSyscallError("chmod", unix.Chmod("/proc/self/fd/"+strconv.Itoa(fd), mode))
}
