package stats

import (
	"context"
	"errors"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// size is the disk usage of a directory tree. A file with n hard links counts 1/n for each link, so it counts once in
// total.
type size struct{ bytes, inodes float64 }

func (s *size) add(other size) {
	s.bytes += other.bytes
	s.inodes += other.inodes
}

func (s *size) count(st *unix.Stat_t) {
	const block = 512
	names := 1.0
	if st.Mode&unix.S_IFMT != unix.S_IFDIR {
		names = math.Max(1, float64(st.Nlink))
	}
	s.bytes += float64(st.Blocks*block) / names
	s.inodes += 1 / names
}

// level is a directory on the path from the root of the tree to the current directory.
type level struct {
	inode   uint64
	subdirs []string // subdirectories that have not been read yet
}

// tree is the state of a walk. Containers can change their files during the walk, and may try to mislead it. So it follows
// no symlinks, stays on one file system, and keeps at most two directories open, however deep the tree is.
type tree struct {
	current int // descriptor of the last directory in stack
	device  uint64
	size    size
	stack   []level
	pending int // directories of all levels that are still to be read
}

// TreeUsage returns the bytes and inodes that a directory takes. See measureTree for what it leaves out.
func TreeUsage(ctx context.Context, dir string) (bytes, inodes int64, err error) {
	s, err := measureTree(ctx, dir)
	return int64(math.Round(s.bytes)), int64(math.Round(s.inodes)), err
}

// measureTree returns the disk usage of dir, or zero if it does not exist. It may miss files that move during the walk, and
// silently skips entries that cannot be opened or examined. After an error, the size covers only what was counted so far.
func measureTree(ctx context.Context, dir string) (size, error) {
	top, err := openDir(unix.AT_FDCWD, dir)
	if errors.Is(err, unix.ENOENT) {
		return size{}, nil
	}
	if err != nil {
		return size{}, &os.PathError{Op: "measure", Path: dir, Err: err}
	}
	t := &tree{current: top}
	defer func() { unix.Close(t.current) }()
	var st unix.Stat_t
	if err := unix.Fstat(top, &st); err != nil {
		return size{}, &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	t.device = st.Dev
	t.size.count(&st)
	err = t.enter(top, st.Ino)
	for err == nil && t.pending > 0 && ctx.Err() == nil {
		err = t.step()
	}
	return t.size, errors.Join(err, ctx.Err())
}

// step descends into the next subdirectory, or goes up one level if there is none. An error stops the walk.
func (t *tree) step() error {
	here := &t.stack[len(t.stack)-1]
	if n := len(here.subdirs); n > 0 {
		name := here.subdirs[n-1]
		here.subdirs = here.subdirs[:n-1]
		t.pending--
		next, err := openDir(t.current, name)
		if err != nil {
			return nil // skip it after any error; usually it was removed or replaced since it was listed
		}
		var st unix.Stat_t
		if err := unix.Fstat(next, &st); err != nil {
			return errors.Join(err, unix.Close(next))
		}
		if st.Dev != t.device { // skip other file systems
			return unix.Close(next)
		}
		return t.enter(next, st.Ino)
	}
	t.stack = t.stack[:len(t.stack)-1]
	up, err := openDir(t.current, "..")
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(up, &st); err != nil {
		return errors.Join(err, unix.Close(up))
	}
	if st.Ino != t.stack[len(t.stack)-1].inode || st.Dev != t.device {
		t.pending = 0 // the directory was moved during the walk, so leave the rest for the next one
		return unix.Close(up)
	}
	return t.move(up)
}

// move makes to the current directory, even if closing the previous one fails.
func (t *tree) move(to int) error {
	if to == t.current {
		return nil
	}
	err := unix.Close(t.current)
	t.current = to
	return err
}

// enter counts a directory's entries. If it has subdirectories, it becomes the current directory. An error from counting is
// returned only after dir has been closed or made current, so that the descriptor does not leak.
func (t *tree) enter(dir int, inode uint64) error {
	subdirs, err := t.countEntries(dir)
	if len(subdirs) == 0 && dir != t.current {
		return errors.Join(err, unix.Close(dir))
	}
	t.stack = append(t.stack, level{inode, subdirs})
	t.pending += len(subdirs)
	return errors.Join(err, t.move(dir))
}

// countEntries counts the entries of a directory, and returns the names of those that are directories. It skips entries
// that cannot be examined, and treats a directory that was just removed as finished.
func (t *tree) countEntries(dir int) (subdirs []string, err error) {
	var entries [8 << 10]byte
	for {
		n, err := unix.Getdents(dir, entries[:])
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if n == 0 || errors.Is(err, unix.ENOENT) {
			return subdirs, nil
		}
		if err != nil {
			return nil, os.NewSyscallError("getdents", err)
		}
		_, _, names := unix.ParseDirent(entries[:n], -1, nil)
		for _, name := range names {
			var st unix.Stat_t
			if unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil || st.Dev != t.device {
				continue
			}
			t.size.count(&st)
			if st.Mode&unix.S_IFMT == unix.S_IFDIR {
				subdirs = append(subdirs, name)
			}
		}
	}
}

func openDir(parent int, name string) (int, error) {
	return unix.Openat(parent, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
}
