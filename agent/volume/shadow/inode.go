package shadow

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// closed stands for a descriptor that is not open.
const closed = -1

type inodeID struct{ device, inode uint64 }

// version identifies the content and metadata of a settled file.
type version struct {
	inodeID
	size, mtime, ctime int64
}

// fileInfo is the result of a stat. Its zero value stands for a missing file.
type fileInfo struct {
	version
	// modified is the mtime, which a pod can set to a year that overflows version.mtime.
	modified   unix.StatxTimestamp
	mode       uint32
	uid, gid   uint32
	links      uint64
	bytes      int64
	rdev       uint64
	attributes uint64
}

func (i fileInfo) kind() uint32 { return i.mode & unix.S_IFMT }

func (i fileInfo) exists() bool { return i.mode != 0 }

func (i fileInfo) state() targetState {
	return targetState{inode: i.inode, ctime: i.ctime, bytes: i.bytes, links: i.links}
}

// statAt does not follow a symlink. The empty name stands for the descriptor itself.
func statAt(dir int, name string) (fileInfo, error) {
	const flags = unix.AT_SYMLINK_NOFOLLOW | unix.AT_NO_AUTOMOUNT | unix.AT_EMPTY_PATH
	var st unix.Statx_t
	if err := unix.Statx(dir, name, flags, unix.STATX_BASIC_STATS, &st); err != nil {
		return fileInfo{}, fmt.Errorf("stat: %w", err)
	}
	id := inodeID{device: unix.Mkdev(st.Dev_major, st.Dev_minor), inode: st.Ino}
	return fileInfo{
		version:    version{inodeID: id, size: int64(st.Size), mtime: nanoseconds(st.Mtime), ctime: nanoseconds(st.Ctime)},
		modified:   st.Mtime,
		mode:       uint32(st.Mode),
		uid:        st.Uid,
		gid:        st.Gid,
		links:      uint64(st.Nlink),
		bytes:      int64(st.Blocks) * 512,
		rdev:       unix.Mkdev(st.Rdev_major, st.Rdev_minor),
		attributes: st.Attributes,
	}, nil
}

// statIfExists returns the zero value for a missing file.
func statIfExists(dir int, name string) (fileInfo, error) {
	info, err := statAt(dir, name)
	if errors.Is(err, unix.ENOENT) {
		return fileInfo{}, nil
	}
	return info, err
}

// statInParallel returns the zero value for each name whose stat fails.
func statInParallel(dir int, names []string) []fileInfo {
	infos := make([]fileInfo, len(names))
	var taken atomic.Int64
	work := func() {
		for i := taken.Add(1) - 1; i < int64(len(names)); i = taken.Add(1) - 1 {
			infos[i], _ = statAt(dir, names[i])
		}
	}
	var workers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), maxWorkers) - 1 {
		workers.Go(work)
	}
	work()
	workers.Wait()
	return infos
}

func nanoseconds(t unix.StatxTimestamp) int64 { return t.Sec*int64(time.Second) + int64(t.Nsec) }

func openAt(dir int, name string, flags int) (int, error) {
	fd, err := unix.Openat(dir, name, flags|unix.O_CLOEXEC|unix.O_LARGEFILE, 0o600)
	if err != nil {
		return closed, fmt.Errorf("open: %w", err)
	}
	return fd, nil
}

func openAndStat(dir int, name string, flags int) (int, fileInfo, error) {
	fd, err := openAt(dir, name, flags)
	if err != nil {
		return closed, fileInfo{}, err
	}
	info, err := statAt(fd, "")
	if err != nil {
		unix.Close(fd)
		return closed, fileInfo{}, err
	}
	return fd, info, nil
}

// openBeneath opens a path of several names, and checks that it still leads to the same inode.
func openBeneath(root int, path string, flags int, id inodeID) (int, error) {
	fd, err := unix.Openat2(root, path, &unix.OpenHow{
		Flags:   uint64(flags | unix.O_NOFOLLOW | unix.O_CLOEXEC),
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	})
	if err != nil {
		return closed, changedIfGone(fmt.Errorf("open: %w", err))
	}
	info, err := statAt(fd, "")
	if err == nil && info.inodeID != id {
		err = ErrChanged
	}
	if err != nil {
		unix.Close(fd)
		return closed, err
	}
	return fd, nil
}

// changedIfGone returns ErrChanged for the errors that mean that a name in the source was removed or replaced.
func changedIfGone(err error) error {
	for _, gone := range []error{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.EXDEV, unix.ESTALE} {
		if errors.Is(err, gone) {
			return ErrChanged
		}
	}
	return err
}

// procPath returns a path that leads to the very inode of a descriptor, even if that is a symlink.
func procPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// readAt fills buffer unless the file ends first, and returns the number of bytes.
func readAt(fd int, buffer []byte, offset int64) (int, error) {
	filled := 0
	for filled < len(buffer) {
		n, err := unix.Pread(fd, buffer[filled:], offset+int64(filled))
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("read: %w", err)
		}
		if n == 0 {
			break
		}
		filled += n
	}
	return filled, nil
}

func writeAt(fd int, data []byte, offset int64) error {
	for len(data) > 0 {
		n, err := unix.Pwrite(fd, data, offset)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return fmt.Errorf("write the copy: %w", err)
		}
		data = data[n:]
		offset += int64(n)
	}
	return nil
}
