package crilog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Log is one container's log file.
type Log struct {
	name string
	max  int64
	pace atomic.Pointer[Pace]

	mu   sync.Mutex
	dir  *os.File
	file *os.File
	size int64
	err  error // the first failed write
	lost int64 // bytes that could not be written
}

// Kept is the maximum number of files in a log, counting the current one and the rotated ones.
const Kept = 5

// Name returns the name of a log's file after n rotations. The current file (n = 0) has no suffix, and the others end in
// .n.
func Name(log string, n int) string {
	if n == 0 {
		return log
	}
	return fmt.Sprintf("%s.%d", log, n)
}

// Open opens or creates the log at path, and creates its directory with mode 0700 if necessary. When the file reaches max
// bytes, it is renamed to path.1, path.1 to path.2 and so on, replacing the oldest. A max of 0 disables rotation.
func Open(path string, max int64) (*Log, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, fmt.Errorf("log: %w", err)
	}
	fd, err := unix.Open(filepath.Dir(path), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("log: %w", &os.PathError{Op: "open", Path: filepath.Dir(path), Err: err})
	}
	l := &Log{name: filepath.Base(path), max: max, dir: os.NewFile(uintptr(fd), filepath.Dir(path))}
	if err := l.open(); err != nil {
		l.dir.Close()
		return nil, err
	}
	return l, nil
}

// open opens the current file. The caller must hold l.mu, unless l is not shared yet.
func (l *Log) open() error {
	const flags = unix.O_WRONLY | unix.O_APPEND | unix.O_CREAT | unix.O_NOFOLLOW | unix.O_CLOEXEC | unix.O_NONBLOCK
	fd, err := unix.Openat(int(l.dir.Fd()), l.name, flags, 0o640)
	if err != nil {
		return fmt.Errorf("log: %w", &os.PathError{Op: "open", Path: l.name, Err: err})
	}
	var stat unix.Stat_t
	if err := unix.Fstat(fd, &stat); err != nil {
		unix.Close(fd)
		return fmt.Errorf("log: %w", err)
	}
	if stat.Mode&unix.S_IFMT != unix.S_IFREG || stat.Nlink != 1 {
		unix.Close(fd)
		return fmt.Errorf("log: %s is not a regular file with a single hard link; remove it", l.name)
	}
	l.file = os.NewFile(uintptr(fd), l.name)
	l.size = stat.Size
	return nil
}

// write appends whole lines and rotates. It keeps failures for Close.
func (l *Log) write(lines []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		// The last rotation could not create the new file, for example because the disk was full.
		if err := l.open(); err != nil {
			l.fail(err)
		}
	} else if l.max > 0 && l.size >= l.max {
		l.rotate()
	}
	if l.file == nil {
		l.lost += int64(len(lines))
		return
	}
	n, err := l.file.Write(lines)
	l.size += int64(n)
	if err != nil {
		l.fail(err)
		l.lost += int64(len(lines) - n)
	}
}

// rotate moves the full files aside. If that fails, the current one keeps growing. If only the new file cannot be opened,
// the next write tries again. Close reports the first error.
func (l *Log) rotate() {
	dir := int(l.dir.Fd())
	for n := Kept - 1; n > 0; n-- {
		err := unix.Renameat(dir, Name(l.name, n-1), dir, Name(l.name, n))
		if err != nil && (n == 1 || !errors.Is(err, unix.ENOENT)) {
			l.fail(fmt.Errorf("rotate: %w", err))
			return
		}
	}
	l.file.Close() // writes are not buffered, so the error is ignored
	l.file = nil
	if err := l.open(); err != nil {
		l.fail(err)
	}
}

// fail keeps the first error for Close to return. The log stays in use.
func (l *Log) fail(err error) {
	if l.err == nil {
		l.err = err
	}
}

// Close closes the file and returns the first error that the log encountered.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		l.err = fmt.Errorf("log: %d bytes lost: %w", l.lost, l.err)
	}
	err := l.err
	if l.file != nil {
		err = errors.Join(err, l.file.Close())
		l.file = nil
	}
	return errors.Join(err, l.dir.Close())
}
