package install

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// Record lists the installed paths, one per line, in the order of their creation. Directories end with a slash.
const Record = "/etc/holt/installed"

// files writes below a root, and keeps the record.
type files struct {
	root     string
	recorded []string
	changed  bool
}

// exists reports whether something is at path. It returns false if the path cannot be examined.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// isFree reports whether nothing is at path. Use it instead of exists before replacing a file that may not be Holt's.
func isFree(path string) (bool, error) {
	_, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

func openFiles(root string) (*files, error) {
	// A first install has no record yet, and starts with an empty one.
	content, err := os.ReadFile(root + Record)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f := &files{root: root, recorded: strings.Fields(string(content))}
	// If the directory exists but cannot be examined, makeDir fails.
	if dir := filepath.Dir(Record); !exists(root + dir) {
		if err := makeDir(root + dir); err != nil {
			return nil, err
		}
		f.recorded = append(f.recorded, dir+"/")
	}
	return f, f.record(Record)
}

func makeDir(path string) error {
	if err := os.Mkdir(path, 0o755); err != nil {
		return err
	}
	return os.Chmod(path, 0o755) // whatever the umask is
}

// record creates the missing directories above a path, and adds them and the path to the record.
// If a directory exists but cannot be examined, creating it fails. Nothing is undone after an error.
func (f *files) record(path string) error {
	if dir := filepath.Dir(filepath.Clean(path)); !exists(f.root + dir) {
		if err := f.record(dir + "/"); err != nil {
			return err
		}
		if err := makeDir(f.root + dir); err != nil {
			return err
		}
	}
	if slices.Contains(f.recorded, path) {
		return nil
	}
	f.recorded = append(f.recorded, path)
	return replace(f.root+Record, []byte(strings.Join(f.recorded, "\n")+"\n"), 0o644)
}

// file is a file to install.
type file struct {
	path    string
	content []byte
	mode    fs.FileMode
	// keepOld saves other content as PATH.old, because the administrator may have edited it.
	keepOld bool
}

func (f *files) write(w file) error {
	// A file that needs no backup is replaced even if it cannot be read.
	old, err := os.ReadFile(f.root + w.path)
	if w.keepOld && err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot back up %s before replacing it: %w", w.path, err)
	}
	if err := f.record(w.path); err != nil {
		return err
	}
	if err == nil && bytes.Equal(old, w.content) {
		return os.Chmod(f.root+w.path, w.mode)
	}
	if err == nil && w.keepOld {
		if err := f.write(file{path: w.path + ".old", content: old, mode: 0o600}); err != nil {
			return err
		}
	}
	f.changed = true
	return replace(f.root+w.path, w.content, w.mode)
}

func (f *files) link(target, path string) error {
	free, err := isFree(f.root + path)
	if err != nil {
		return err
	}
	if !free && !slices.Contains(f.recorded, path) { // the file belongs to the administrator
		return nil
	}
	if err := f.record(path); err != nil {
		return err
	}
	// Keep a link that works. Otherwise replace it. If the old link cannot be removed, Symlink fails.
	if _, err := os.Stat(f.root + path); err == nil {
		return nil
	}
	_ = os.Remove(f.root + path) // a link to a holt that is gone
	return os.Symlink(target, f.root+path)
}

// replace sets the mode before the rename, so systemd never finds a holt that it cannot start.
func replace(path string, content []byte, mode fs.FileMode) error {
	return datadir.Write(path, datadir.Options{Temp: path + ".installing"}, func(f *os.File) error {
		if _, err := f.Write(content); err != nil {
			return err
		}
		return f.Chmod(mode)
	})
}
