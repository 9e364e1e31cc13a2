package compose

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// maxLinks bounds the links in one path. No operating system follows more.
const maxLinks = 255

// unknownTarget stands for the end of a path that cannot be followed. It is not absolute, so no directory contains it.
const unknownTarget = "an unknown location"

// boundary separates the project's files from the user's other files. Its paths contain no links.
type boundary struct {
	// root is the project's Git repository, or else its directory.
	root string
	// home is the user's home directory, or "" if that is unknown.
	home string
}

// newBoundary returns the boundary of the project in dir. It neither reads .git nor runs Git, because the project's author
// may have written that directory, and its settings can move the work tree or run commands.
func newBoundary(dir string) boundary {
	b := boundary{root: realPath(dir)}
	home, err := os.UserHomeDir()
	home = realPath(home)
	if err != nil || !filepath.IsAbs(home) { // any repository could be the home directory
		return b
	}
	b.home = home
	for _, parent := range ancestors(b.root) {
		if contains(parent, b.home) {
			break
		}
		err := checkRepository(parent)
		if err == nil {
			b.root = parent
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return b
}

// checkRepository fails with fs.ErrNotExist unless dir is the top of a git work tree. Like Git, it ignores a .git directory
// that has no HEAD.
func checkRepository(dir string) error {
	info, err := os.Lstat(filepath.Join(dir, ".git"))
	if err != nil || !info.IsDir() {
		return err
	}
	_, err = os.Lstat(filepath.Join(dir, ".git", "HEAD"))
	return err
}

// targets returns where a path may lead. A program that opens link/../file gets another file if it cleans the path first.
func targets(path string) []string {
	path = absolute(path)
	return slices.Compact([]string{realPath(path), realPath(filepath.Clean(path))})
}

// escape returns the place outside the project that a path leads to, or "" if it stays inside.
func (b boundary) escape(path string) string {
	if isShare(path) && !contains(b.root, filepath.Clean(path)) { // see realPath
		return path
	}
	for _, target := range targets(path) {
		if !contains(b.root, target) {
			return target
		}
	}
	return ""
}

// isMissing reports whether a path certainly leads to no file. It opens nothing, and does not examine a network share.
func isMissing(path string) bool {
	if isShare(path) {
		return false
	}
	for _, target := range targets(path) {
		if !filepath.IsAbs(target) || isShare(target) {
			return false
		}
		if _, err := os.Lstat(target); !errors.Is(err, fs.ErrNotExist) {
			return false
		}
	}
	return true
}

// isPersonal reports whether a target is or contains the settings in the user's home directory, such as ~/.ssh. They do not
// become part of a project just because its Compose file was saved in the home directory.
func (b boundary) isPersonal(target string) bool {
	if b.home == "" || !contains(b.root, b.home) {
		return false
	}
	return contains(target, b.home) || slices.ContainsFunc(ancestors(target), func(path string) bool {
		name := strings.ToLower(filepath.Base(path))
		isHidden := strings.HasPrefix(name, ".") && name != ".env"
		holdsSettings := isHidden || name == "appdata" || name == "library"
		return holdsSettings && isSameFile(filepath.Dir(path), b.home)
	})
}

// contains reports whether path is dir, or is below it. Neither may contain links.
func contains(dir, path string) bool {
	if !filepath.IsAbs(dir) || !filepath.IsAbs(path) {
		return false
	}
	if !strings.EqualFold(filepath.VolumeName(dir), filepath.VolumeName(path)) {
		return false
	}
	return slices.ContainsFunc(ancestors(path), func(parent string) bool { return isSameFile(parent, dir) })
}

// isSameFile asks the file system, because only it knows whether case matters in a name.
func isSameFile(a, b string) bool {
	if a == b {
		return true
	}
	first, firstErr := os.Lstat(a)
	second, secondErr := os.Lstat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// ancestors returns a path and the directories above it, the nearest first.
func ancestors(path string) []string {
	all := []string{path}
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		all = append(all, path)
	}
	return all
}

// absolute is like filepath.Abs, but keeps "..". If the current directory is unknown, the path stays relative, and so lies
// in no project.
func absolute(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	if isRooted(path) { // only on Windows, as in \Users or C:file
		if full, err := filepath.Abs(path); err == nil {
			return full
		}
	} else if dir, err := os.Getwd(); err == nil {
		return dir + string(filepath.Separator) + path
	}
	return path
}

func isRooted(path string) bool {
	return filepath.VolumeName(path) != "" || strings.HasPrefix(filepath.ToSlash(path), "/")
}

// realPath follows the links in an absolute path. Unlike filepath.EvalSymlinks, it follows Windows junctions, and accepts a
// path that does not exist. It stops at a link to a network share, because Windows logs in to any server that a path names.
func realPath(path string) string {
	if !filepath.IsAbs(path) {
		return path
	}
	resolved, rest := splitRoot(path)
	for links := 0; len(rest) > 0; {
		next := filepath.Join(resolved, rest[0])
		rest = rest[1:]
		// With links, the operating system can reach a file whose real path is too long to examine.
		if _, err := os.Lstat(next); err != nil && !isDeadEnd(err) {
			return unknownTarget
		}
		target, err := os.Readlink(next)
		if err != nil || links == maxLinks { // not a link, or a path that no program can open
			resolved = next
			continue
		}
		links++
		root, names := splitRoot(target)
		rest = append(names, rest...)
		switch {
		case isShare(target):
			return filepath.Join(root, filepath.Join(rest...))
		case filepath.VolumeName(target) != "":
			resolved = root
		case isRooted(target):
			resolved = filepath.VolumeName(resolved) + root
		}
	}
	return resolved
}

// isDeadEnd reports whether an error means that nothing can be opened through a path.
func isDeadEnd(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR)
}

// splitRoot returns the root directory of a path's volume, and the names that follow the volume.
func splitRoot(path string) (root string, names []string) {
	volume := filepath.VolumeName(path)
	return volume + string(filepath.Separator), strings.Split(filepath.ToSlash(path[len(volume):]), "/")
}

// isShare reports whether a path is on a Windows network share or device, rather than on a drive.
func isShare(path string) bool { return len(filepath.VolumeName(path)) > len("C:") }
