package compose

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"unicode/utf8"
)

// maxEntries bounds the files and directories of a mount, because the pod template lists each file.
const maxEntries = 1000

type file struct {
	data []byte
	mode int32 // 0 is Kubernetes' default, 0644
}

// readMounted keeps only the executable bit of the mode, as Git does, so every checkout gives the same modes.
func readMounted(name string) (file, error) {
	data, err := readFile(name)
	if err != nil {
		return file{}, err
	}
	info, err := os.Stat(name)
	if err != nil {
		return file{}, err
	}
	f := file{data: data}

	// Windows has no executable bit, so guess it from the content.
	isProgram := bytes.HasPrefix(data, []byte("#!")) || bytes.HasPrefix(data, []byte("\x7fELF"))
	if info.Mode()&0o100 != 0 || (runtime.GOOS == "windows" && isProgram) {
		f.mode = 0o755
	}
	return f, nil
}

// directory is the content of a mounted path. Names are relative to root, with slashes. A single file has the name ".".
type directory struct {
	root          string
	covered       []string // other mounts hide these names
	files         map[string]file
	skipped       []string
	entries, size int
}

func (f *directory) read(name string) error {
	if slices.Contains(f.covered, name) {
		return nil
	}
	f.entries++
	if f.entries > maxEntries {
		return fmt.Errorf("it has more than %d files", maxEntries)
	}
	full, err := f.resolve(name)
	if err != nil {
		return err
	}
	// If Stat fails, readMounted reports the problem.
	if info, err := os.Stat(full); err == nil && info.IsDir() {
		return f.readDirectory(name, full)
	}
	content, err := readMounted(full)
	if errors.Is(err, errTooLarge) {
		return errTooLarge
	}
	if err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(full), err)
	}
	f.size += len(content.data)
	if f.size > maxBytes {
		return errTooLarge
	}
	f.files[name] = content
	return nil
}

func (f *directory) readDirectory(name, full string) error {
	entries, err := os.ReadDir(full)
	if err != nil {
		return err
	}
	if len(entries) == 0 || path.Base(name) == ".git" {
		f.skipped = append(f.skipped, name)
		return nil
	}
	for _, e := range entries {
		if err := f.read(path.Join(name, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

// resolve follows links within the directory. Docker would not show the container the target of any other link.
func (f *directory) resolve(name string) (string, error) {
	if !utf8.ValidString(name) {
		return "", fmt.Errorf("the name %q is not in UTF-8", name)
	}
	full, err := filepath.EvalSymlinks(filepath.Join(f.root, filepath.FromSlash(name)))
	full = realPath(full) // EvalSymlinks does not follow the junctions of Windows
	// The caller has checked where the root leads. Below it, a path that cannot be resolved gets the same error as one that
	// leads outside.
	if name == "." {
		if err != nil {
			return "", err
		}
		f.root = full
		return full, nil
	}
	if inside, relErr := filepath.Rel(f.root, full); err != nil || relErr != nil || !filepath.IsLocal(inside) {
		return "", fmt.Errorf("the symlink %.200s does not resolve to a path inside the directory", name)
	}
	return full, nil
}

// isEmpty reports whether there are no files, apart from placeholders for Git and a file manager's metadata.
func (f *directory) isEmpty() bool {
	return !slices.ContainsFunc(sorted(f.files), func(name string) bool {
		return !slices.Contains([]string{".gitkeep", ".keep", ".gitignore", ".DS_Store"}, path.Base(name))
	})
}

// partOf returns the largest part of the directory that has a file and contains no other mount.
// The parts are mounted one by one, because no mount point can be created in a read-only volume.
func (f *directory) partOf(name string) string {
	if len(f.covered) == 0 {
		return "."
	}
	for {
		parent := path.Dir(name)
		if parent == "." || slices.ContainsFunc(f.covered, func(inner string) bool { return isBelow(inner, parent) }) {
			return name
		}
		name = parent
	}
}
