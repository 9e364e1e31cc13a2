package stats

import (
	"context"
	"errors"
	"math"
	"os"

	"golang.org/x/sys/unix"
)

// size is what a tree of files takes of its disk. A file with several names counts by shares, so that all of its names
// count once.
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

// level is a folder on the way from the top of a tree to where it is read.
type level struct {
	inode   uint64
	folders []string // right below, still to be read
}

// tree is being read. What containers write may change while it is, and be made to lead readers astray: no link is
// followed, no other file system entered, and however deep the tree is, two folders are open at most.
type tree struct {
	at   int // the descriptor of the last folder of way
	disk uint64
	size size
	way  []level
	left int // folders of all levels that are still to be read
}

// measureTree adds up what is below a folder, which may be missing. What goes meanwhile may be missed.
func measureTree(ctx context.Context, dir string) (size, error) {
	top, err := openFolder(unix.AT_FDCWD, dir)
	if errors.Is(err, unix.ENOENT) {
		return size{}, nil
	}
	if err != nil {
		return size{}, &os.PathError{Op: "measure", Path: dir, Err: err}
	}
	t := &tree{at: top}
	defer func() { unix.Close(t.at) }()
	var st unix.Stat_t
	if err := unix.Fstat(top, &st); err != nil {
		return size{}, err
	}
	t.disk = st.Dev
	t.size.count(&st)
	err = t.enter(top, st.Ino)
	for err == nil && t.left > 0 && ctx.Err() == nil {
		err = t.step()
	}
	return t.size, errors.Join(err, ctx.Err())
}

// step goes one folder down, or up.
func (t *tree) step() error {
	here := &t.way[len(t.way)-1]
	if n := len(here.folders); n > 0 {
		name := here.folders[n-1]
		here.folders = here.folders[:n-1]
		t.left--
		next, err := openFolder(t.at, name)
		if err != nil {
			return nil // removed, or something else by now
		}
		var st unix.Stat_t
		if err := unix.Fstat(next, &st); err != nil || st.Dev != t.disk {
			return errors.Join(err, unix.Close(next))
		}
		return t.enter(next, st.Ino)
	}
	t.way = t.way[:len(t.way)-1]
	up, err := openFolder(t.at, "..")
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(up, &st); err != nil || st.Ino != t.way[len(t.way)-1].inode || st.Dev != t.disk {
		t.left = 0 // the folder was moved away while it was read: the rest is for the next time
		return errors.Join(err, unix.Close(up))
	}
	return t.move(up)
}

func (t *tree) move(to int) error {
	if to == t.at {
		return nil
	}
	err := unix.Close(t.at)
	t.at = to
	return err
}

// enter counts what is right below a folder. If there are folders among that, the walk goes on from there.
func (t *tree) enter(dir int, inode uint64) error {
	folders, err := t.countEntries(dir)
	if len(folders) == 0 && dir != t.at {
		return errors.Join(err, unix.Close(dir))
	}
	t.way = append(t.way, level{inode, folders})
	t.left = t.left + len(folders)
	return errors.Join(err, t.move(dir))
}

// countEntries counts the entries of a folder, and returns the names of those that are folders.
func (t *tree) countEntries(dir int) (folders []string, err error) {
	var entries [8 << 10]byte
	for {
		n, err := unix.Getdents(dir, entries[:])
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if n == 0 || errors.Is(err, unix.ENOENT) {
			return folders, nil
		}
		if err != nil {
			return nil, os.NewSyscallError("getdents", err)
		}
		_, _, names := unix.ParseDirent(entries[:n], -1, nil)
		for _, name := range names {
			var st unix.Stat_t
			if unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) != nil || st.Dev != t.disk {
				continue
			}
			t.size.count(&st)
			if st.Mode&unix.S_IFMT == unix.S_IFDIR {
				folders = append(folders, name)
			}
		}
	}
}

func openFolder(below int, name string) (int, error) {
	return unix.Openat(below, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
}
