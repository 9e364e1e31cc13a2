package volume

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// The internal names in a volume of files. They cannot clash with a user's files, whose names may not start with two dots.
const (
	dataLink = "..data"
	nextLink = "..data_next"
	dataDir  = "..files_*" // as a pattern
)

// write atomically replaces the files of the volume at dir:
//
//	dir/a        -> ..data/a
//	dir/b        -> ..data/b        (b/c is in the directory b)
//	dir/..data   -> ..files_123     swapped by a rename
//	dir/..files_123/a, b/c
func write(dir string, files map[string]file, group *int64) error {
	current, err := os.Readlink(filepath.Join(dir, dataLink))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// Files that cannot be read count as different, and are written again.
	if err == nil && same(filepath.Join(dir, current), files) {
		return linkAndSweep(dir, current, files) // an earlier attempt may have been interrupted before these steps
	}
	next, err := os.MkdirTemp(dir, dataDir)
	if err != nil {
		return err
	}
	if err := fill(next, files, group); err != nil {
		return errors.Join(err, os.RemoveAll(next))
	}
	if err := swap(dir, filepath.Base(next)); err != nil {
		return errors.Join(err, os.RemoveAll(next))
	}
	return linkAndSweep(dir, filepath.Base(next), files)
}

// linkAndSweep finishes a write. It removes the earlier versions even if a link cannot be created, because that frees space
// for the next attempt.
func linkAndSweep(dir, current string, files map[string]file) error {
	linkErr := links(dir, files)
	sweepErr := sweep(dir, current)
	return errors.Join(linkErr, sweepErr)
}

// filled reports whether the volume at dir has files.
func filled(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, dataLink))
	return err == nil
}

// same reports whether dir holds exactly these files. It does not compare modes, which come from the pod's immutable spec. A
// file that cannot be read counts as different.
func same(dir string, files map[string]file) bool {
	found := 0
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		f, ok := files[name]
		if !ok || !bytes.Equal(content, f.content) {
			return fs.ErrInvalid // any error stops the walk
		}
		found++
		return nil
	})
	return err == nil && found == len(files)
}

// fill writes the files below a new directory.
func fill(dir string, files map[string]file, group *int64) error {
	if err := setDirPermissions(dir, group); err != nil {
		return err
	}
	for name, f := range files {
		parent := dir
		for _, part := range strings.Split(filepath.Dir(name), string(filepath.Separator)) {
			if part == "." {
				continue
			}
			parent = filepath.Join(parent, part)
			if err := os.Mkdir(parent, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
			if err := setDirPermissions(parent, group); err != nil {
				return err
			}
		}
		if err := f.write(filepath.Join(dir, name), group); err != nil {
			return err
		}
	}
	return nil
}

// setDirPermissions makes a directory readable by everyone, and gives it to the pod's fsGroup if there is one.
func setDirPermissions(dir string, group *int64) error {
	mode := os.FileMode(0o755)
	if group != nil {
		if err := os.Chown(dir, -1, int(*group)); err != nil {
			return err
		}
		mode |= os.ModeSetgid
	}
	return os.Chmod(dir, mode)
}

func (f file) write(path string, group *int64) error {
	if err := os.WriteFile(path, f.content, 0o600); err != nil {
		return err
	}
	user := -1
	gid := -1
	mode := f.mode
	if f.owner != nil {
		user = int(*f.owner)
	}
	if group != nil {
		gid = int(*group)
		mode |= 0o440
	}
	if err := os.Chown(path, user, gid); err != nil {
		return err
	}
	return os.Chmod(path, mode) // after Chown, which clears some mode bits
}

// swap atomically points the data link at the named directory.
func swap(dir, name string) error {
	next := filepath.Join(dir, nextLink)
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Symlink(name, next); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(dir, dataLink))
}

// links creates the symbolic links that containers see. A link that cannot be read is replaced.
func links(dir string, files map[string]file) error {
	for first := range topLevelNames(files) {
		path := filepath.Join(dir, first)
		to := filepath.Join(dataLink, first)
		if have, err := os.Readlink(path); err == nil && have == to {
			continue
		}
		if err := os.RemoveAll(path); err != nil { // what an older version has left
			return err
		}
		if err := os.Symlink(to, path); err != nil {
			return err
		}
	}
	return nil
}

// sweep removes the links and directories of earlier versions.
func sweep(dir, current string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	shown, err := os.ReadDir(filepath.Join(dir, current))
	if err != nil {
		return err
	}
	keep := map[string]bool{dataLink: true, current: true}
	for _, e := range shown {
		keep[e.Name()] = true
	}
	var errs []error
	for _, e := range entries {
		if !keep[e.Name()] {
			errs = append(errs, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove old files: %w", err)
	}
	return nil
}

// topLevelNames returns the first component of each path.
func topLevelNames(files map[string]file) map[string]bool {
	names := map[string]bool{}
	for path := range files {
		first, _, _ := strings.Cut(path, string(filepath.Separator))
		names[first] = true
	}
	return names
}
