package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// beforeRestoreLayout names the backup that precedes a restore. The schedule does not recognize such a name, so it neither
	// counts nor removes the file.
	beforeRestoreLayout = "before-restore-20060102T150405.000Z.snapshot"
	// beforeRestoreTemp holds that backup until it is complete. A server runs one restore at a time.
	beforeRestoreTemp = "before-restore" + datadir.HalfSuffix
)

// ErrNotStored means that a server has no backup with the requested name.
var ErrNotStored = errors.New("there is no such backup")

// Directory is where a server keeps its scheduled backups, and those from before restores. Any goroutine may use it.
type Directory struct {
	Path string
	// Free returns how many bytes the file system of a directory has left. Nil asks the kernel.
	Free func(dir string) (uint64, error)
}

// scheduled gives access to the scheduled files, which can exist even while the schedule is off.
func (d Directory) scheduled() *Schedule { return &Schedule{Dir: d.Path, Free: d.Free} }

func isBeforeRestore(name string) bool {
	_, err := time.Parse(beforeRestoreLayout, name)
	return err == nil
}

// saveBeforeRestore writes a new file. It leaves as much disk space free as a scheduled backup does.
func (d Directory) saveBeforeRestore(ctx context.Context, saved *Saved) (*holtapi.StoredSnapshot, error) {
	dir, err := filepath.Abs(d.Path)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	name, err := unusedName(dir, time.Now())
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, name)
	err = datadir.Write(path, datadir.Options{Temp: filepath.Join(dir, beforeRestoreTemp)}, func(f *os.File) error {
		return saved.Write(&spaceCheckingWriter{ctx: ctx, w: f, checkSpace: d.scheduled().checkFreeSpace})
	})
	if err != nil {
		return nil, err
	}
	return &holtapi.StoredSnapshot{Server: saved.Server, Name: name, Path: path}, nil
}

// unusedName returns the first name from the given time on that no file has, even if the clock was set back.
func unusedName(dir string, at time.Time) (string, error) {
	for {
		name := at.UTC().Format(beforeRestoreLayout)
		_, err := os.Lstat(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			return name, nil
		}
		if err != nil {
			return "", err
		}
		at = at.Add(time.Millisecond)
	}
}

// removePartialFile removes what a crash during saveBeforeRestore has left behind.
func (d Directory) removePartialFile() error {
	err := os.Remove(filepath.Join(d.Path, beforeRestoreTemp))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// List returns the backups from before restores, and then the scheduled ones. In both groups, the oldest comes first.
func (d Directory) List() ([]Entry, error) {
	files, err := os.ReadDir(d.Path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	schedule := d.scheduled()
	entries := []Entry{}
	for _, file := range files {
		if isBeforeRestore(file.Name()) && file.Type().IsRegular() {
			entries = append(entries, schedule.entry(file.Name()))
		}
	}
	scheduled, err := schedule.List()
	return append(entries, scheduled...), err
}

// open opens a file that List shows. Such a name consists of fixed text and a time, so it cannot lead out of the directory.
func (d Directory) open(name string) (*os.File, error) {
	_, scheduled := timeOf(name)
	if !scheduled && !isBeforeRestore(name) {
		return nil, fmt.Errorf("%w: %q", ErrNotStored, name)
	}
	path := filepath.Join(d.Path, name)
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%w: %q", ErrNotStored, name)
	}
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}
