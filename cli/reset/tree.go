package reset

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// directory is a directory to clean up. Only the entries that match a pattern in content are Holt's. dir contains no symlinks.
type directory struct {
	dir     string
	content []string
	linked  bool     // a link leads to dir, and would dangle without it
	others  []string // paths that other steps remove
	// unshare, unless it is nil, removes Holt's mount of dir itself.
	unshare func(context.Context) error
}

// survey classifies a directory's entries. Mounts are absolute paths, and the others are relative to the directory.
type survey struct {
	own     []string // in the order of removal
	shared  []string // directories that are removed only if they become empty
	foreign []string
	mounts  []string // of other programs
}

func matches(pattern, name string) bool {
	ok, _ := filepath.Match(pattern, strings.TrimSuffix(name, ".new")) // the patterns are well-formed
	return ok
}

func within(dir, path string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

// rank returns the position of an entry in the order of removal, or -1 if Holt did not create it.
func (f directory) rank(name string) int {
	return slices.IndexFunc(f.content, func(pattern string) bool { return matches(pattern, name) })
}

// isPodMount reports whether a mount is a disk image's, or lies in a directory of pods or of their staged volumes.
func (f directory) isPodMount(path string) bool {
	parent := filepath.Dir(path)
	return slices.ContainsFunc(f.content, func(pattern string) bool {
		if pattern == diskImagePattern {
			return parent == filepath.Join(f.dir, diskImages)
		}
		holdsPodMounts := within("pods", pattern) || pattern == stagedVolumes
		return holdsPodMounts && within(filepath.Join(f.dir, pattern), parent)
	})
}

func (f directory) leftToOthers(path string) bool {
	return slices.ContainsFunc(f.others, func(other string) bool { return within(other, path) })
}

func (f directory) survey() (survey, error) {
	mounts, err := mountsBelow(f.dir)
	if err != nil {
		return survey{}, err
	}
	s := survey{mounts: slices.DeleteFunc(slices.DeleteFunc(mounts, f.isPodMount), f.leftToOthers)}
	err = fs.WalkDir(os.DirFS(f.dir), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case slices.Contains(s.mounts, filepath.Join(f.dir, name)), f.leftToOthers(filepath.Join(f.dir, name)):
		case f.rank(name) >= 0:
			s.own = append(s.own, name)
		case d.IsDir() && slices.ContainsFunc(f.content, func(pattern string) bool { return strings.HasPrefix(pattern, name+"/") }):
			s.shared = append(s.shared, name)
			return nil
		default:
			s.foreign = append(s.foreign, name)
		}
		if d.IsDir() {
			return fs.SkipDir
		}
		return nil
	})
	if err != nil {
		return survey{}, err
	}
	slices.SortStableFunc(s.own, func(a, b string) int { return f.rank(a) - f.rank(b) })
	return s, nil
}

// remove unmounts the pods' volumes and deletes Holt's content. All pods must have stopped first, or one could add a mount
// or a symlink after the survey, and the deletion would reach data that is not Holt's.
func (f directory) remove(ctx context.Context) error {
	// A missing directory needs no work. Any other problem with it shows up in the steps below.
	if _, err := os.Lstat(f.dir); os.IsNotExist(err) {
		return nil
	}
	if err := f.unmountPods(ctx); err != nil {
		return err
	}
	if err := f.detachDiskImages(); err != nil {
		return err
	}
	s, err := f.survey()
	if err != nil {
		return err
	}
	if f.unshare != nil && len(s.mounts) == 0 {
		if err := f.unshare(ctx); err != nil {
			return err
		}
	}
	for _, name := range s.own {
		if err := removeAround(filepath.Join(f.dir, name), s.mounts); err != nil {
			return err
		}
		for _, dir := range s.shared {
			_ = unix.Rmdir(filepath.Join(f.dir, dir)) // fails unless it is empty
		}
	}
	if !f.linked {
		_ = unix.Rmdir(f.dir) // fails if it has foreign content, or is a disk
	}
	return nil
}

func (f directory) unmountPods(ctx context.Context) error {
	for {
		all, err := mountsBelow(f.dir)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, f.isPodMount)
		if i < 0 {
			return nil
		}
		// Make the mount private first. If it is a copy of a shared mount, unmounting its children would otherwise
		// propagate, and unmount them at the original too.
		if err := unix.Mount("", all[i], "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
			return fmt.Errorf("unmount %s: %w", all[i], err)
		}
		if err := mounts.Detach(ctx, all[i]); err != nil {
			return err
		}
	}
}

// mountsBelow returns the mount points below dir, parents first.
func mountsBelow(dir string) ([]string, error) {
	all, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, err
	}
	var mounts []string
	for _, m := range all {
		if m.Mountpoint != dir && within(dir, m.Mountpoint) {
			mounts = append(mounts, m.Mountpoint)
		}
	}
	slices.Sort(mounts)
	return slices.Compact(mounts), nil
}

// removeAround removes a tree, except the mounts and the directories that lead to them.
func removeAround(path string, mounts []string) error {
	if slices.Contains(mounts, path) {
		return nil
	}
	if !slices.ContainsFunc(mounts, func(mount string) bool { return within(path, mount) }) {
		return os.RemoveAll(path)
	}
	// If ReadDir fails partway, remove the entries that it did return, and then report its error.
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		if err := removeAround(filepath.Join(path, e.Name()), mounts); err != nil {
			return err
		}
	}
	return err
}
