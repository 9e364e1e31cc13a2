package audit

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// File says where the log is and how much of it is kept.
type File struct {
	// Path is the log file, or "-" for standard output.
	Path string
	// MaxSize is the size in MiB at which the file is rotated. 0 means DefaultMaxSize.
	MaxSize int
	// MaxBackup is how many old files are kept, and MaxAge for how many days; 0 keeps all.
	MaxBackup, MaxAge int
	// Now is the clock; nil stands for time.Now.
	Now func() time.Time
}

// DefaultMaxSize is the size in MiB at which the file is rotated by default.
const DefaultMaxSize = 100

const (
	bufferSize = 64 << 10
	// backupTime is the format of the rotation time in the name of a rotated file.
	backupTime = "2006-01-02T15-04-05.000"
)

// file is the log on disk. It belongs to one goroutine at a time.
type file struct {
	File
	limit int64
	out   *os.File // nil for standard output, and after a rotation or an error until the file is reopened
	buf   *bufio.Writer
	size  int64
}

func (cfg File) open() (*file, error) {
	if cfg.MaxSize <= 0 {
		cfg.MaxSize = DefaultMaxSize
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	f := &file{File: cfg, limit: int64(cfg.MaxSize) << 20}
	if cfg.Path == "-" {
		f.buf = bufio.NewWriterSize(os.Stdout, bufferSize)
		return f, nil
	}
	return f, f.reopen()
}

// reopen opens the file for appending. Only the owner may read it, because it reveals the requests to the API.
func (f *file) reopen() error {
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	out, err := os.OpenFile(f.Path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("audit log: %w", err)
	}
	info, err := out.Stat()
	if err != nil {
		return errors.Join(err, out.Close())
	}
	f.out = out
	f.size = info.Size()
	f.buf = bufio.NewWriterSize(out, bufferSize)
	return nil
}

// write appends a line, to a new file if this one is full. If the rotation fails, even just in removing old files, the line
// is not written.
func (f *file) write(line []byte) error {
	if f.Path != "-" {
		if f.out != nil && f.size > 0 && f.size+int64(len(line)) > f.limit {
			if err := f.rotate(); err != nil {
				return err
			}
		}
		if f.out == nil {
			if err := f.reopen(); err != nil {
				return err
			}
		}
	}
	n, err := f.buf.Write(line)
	f.size += int64(n)
	return f.resetOnError(err)
}

// resetOnError closes the file after a write error, so that the next line reopens it. For standard output, it resets the
// buffer.
func (f *file) resetOnError(err error) error {
	if err == nil {
		return nil
	}
	if f.out != nil {
		err = errors.Join(err, f.out.Close())
		f.out = nil
	} else {
		f.buf.Reset(os.Stdout)
	}
	return err
}

func (f *file) flush() error { return f.resetOnError(f.buf.Flush()) }

// rotate renames the file with a timestamp, and removes the rotated files that exceed MaxBackup or MaxAge. The file is
// closed even if rotate fails, and the next write reopens it.
func (f *file) rotate() error {
	err := f.close()
	f.out = nil
	if err != nil {
		return err
	}
	ext := filepath.Ext(f.Path)
	rotatedPath := strings.TrimSuffix(f.Path, ext) + "-" + f.Now().UTC().Format(backupTime) + ext
	if err := os.Rename(f.Path, rotatedPath); err != nil {
		return err
	}
	return f.prune()
}

// prune removes the rotated files that exceed MaxBackup or MaxAge. It continues past a file that cannot be removed, and
// returns all errors together.
func (f *file) prune() error {
	old, err := f.backups()
	if err != nil {
		return err
	}
	slices.Reverse(old) // the newest first
	for i, name := range old {
		tooMany := f.MaxBackup > 0 && i >= f.MaxBackup
		// backups only returns names that have a valid timestamp.
		at, _ := f.rotatedAt(name)
		tooOld := f.MaxAge > 0 && f.Now().Sub(at) > time.Duration(f.MaxAge)*24*time.Hour
		if tooMany || tooOld {
			err = errors.Join(err, os.Remove(filepath.Join(filepath.Dir(f.Path), name)))
		}
	}
	return err
}

// backups returns the names of the rotated files, oldest first.
func (f *file) backups() ([]string, error) {
	entries, err := os.ReadDir(filepath.Dir(f.Path))
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if _, ok := f.rotatedAt(e.Name()); ok {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)
	return names, nil
}

// rotatedAt returns the rotation time in a file's name, or false if the file is not a rotated file of this log.
func (f *file) rotatedAt(name string) (time.Time, bool) {
	ext := filepath.Ext(f.Path)
	name, isLog := strings.CutSuffix(name, ext)
	stamp, isOurs := strings.CutPrefix(name, strings.TrimSuffix(filepath.Base(f.Path), ext)+"-")
	at, err := time.Parse(backupTime, stamp)
	return at, isLog && isOurs && err == nil
}

// close flushes the buffer, and closes the file even if that fails.
func (f *file) close() error {
	err := f.buf.Flush()
	if f.out != nil {
		err = errors.Join(err, f.out.Close())
	}
	return err
}
