package crilog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path"

	"golang.org/x/sys/unix"
)

// MaxRecord bounds one record of a log, in bytes: its text is at most MaxLine.
const MaxRecord = 17 << 10

// Record is one line of a log in the CRI format: TIME STREAM F|P TEXT.
type Record struct {
	Time, Stream, Text []byte
	Full               bool // false if the line continues in the next record
}

// Parse splits a line into its fields. ok is false if the line is not a record, such as a line that a full disk truncated.
func Parse(line []byte) (r Record, ok bool) {
	var tag []byte
	r.Time, line, _ = bytes.Cut(line, []byte(" "))
	r.Stream, line, _ = bytes.Cut(line, []byte(" "))
	tag, r.Text, ok = bytes.Cut(line, []byte(" "))
	r.Full = len(tag) > 0 && tag[0] == 'F'
	partial := len(tag) > 0 && tag[0] == 'P'
	return r, ok && (r.Full || partial)
}

// OpenBelow opens a file or directory below dir. It rejects symlinks anywhere in the path, and does not block on a named
// pipe.
func OpenBelow(dir *os.File, name string, flags uint64) (*os.File, error) {
	fd, err := unix.Openat2(int(dir.Fd()), name, &unix.OpenHow{
		Flags:   unix.O_RDONLY | unix.O_CLOEXEC | unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_NOCTTY | flags,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path.Join(dir.Name(), name), Err: err}
	}
	f := os.NewFile(uintptr(fd), path.Join(dir.Name(), name))
	info, err := f.Stat()
	if err == nil && flags&unix.O_DIRECTORY == 0 && !info.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", f.Name())
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// OpenFiles opens the files of a log, newest first. In that order, a concurrent rotation makes it see a file twice instead
// of missing one. The caller must close the files. If it fails, it closes them itself. A file that cannot be compared with
// the previous one is kept.
func OpenFiles(dir *os.File, name string) (files []*os.File, err error) {
	for n := range Kept {
		f, err := OpenBelow(dir, Name(name, n), 0)
		if errors.Is(err, os.ErrNotExist) { // the current file is also missing briefly during a rotation
			continue
		}
		if err != nil {
			CloseAll(files)
			return nil, err
		}
		if len(files) > 0 && SameFile(files[len(files)-1], f) {
			f.Close()
			continue
		}
		files = append(files, f)
	}
	return files, nil
}

// CloseAll closes files that were only read.
func CloseAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// SameFile reports whether a and b are one file.
func SameFile(a, b *os.File) bool {
	x, errX := a.Stat()
	y, errY := b.Stat()
	return errX == nil && errY == nil && os.SameFile(x, y)
}
