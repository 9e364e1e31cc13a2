package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxEntries bounds the files and folders of a mount, because the pod template lists each file.
const maxEntries = 1000

type file struct {
	data    []byte
	mode    int32 // 0 is Kubernetes' default, 0644
	private bool  // it belongs into a Secret
}

// readMounted keeps only the executable bit of the mode, as Git does. So each checkout gives the same modes.
func readMounted(name string) (file, error) {
	data, readErr := readFile(name)
	info, err := os.Stat(name)
	if err = cmp.Or(readErr, err); err != nil {
		return file{}, err
	}
	f := file{data: data,
		private: info.Mode()&0o044 == 0 || strings.Contains(filepath.Base(name), ".env") || bytes.Contains(data, []byte("PRIVATE KEY-----"))}
	isProgram := bytes.HasPrefix(data, []byte("#!")) || bytes.HasPrefix(data, []byte("\x7fELF"))
	if info.Mode()&0o100 != 0 || runtime.GOOS == "windows" && isProgram {
		f.mode = 0o755
	}
	return f, nil
}

// folder is the content of a mounted path. Names are relative to root, with slashes. A single file has the name ".".
type folder struct {
	root          string
	covered       []string // other mounts hide these names
	files         map[string]file
	skipped       []string
	entries, size int
}

func (f *folder) read(name string) error {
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
	if info, err := os.Stat(full); err == nil && info.IsDir() {
		return f.readFolder(name, full)
	}
	content, err := readMounted(full)
	f.size += len(content.data)
	if f.size > maxBytes || errors.Is(err, errTooLarge) {
		return errTooLarge
	} else if err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(full), err)
	}
	f.files[name] = content
	return nil
}

func (f *folder) readFolder(name, full string) error {
	entries, err := os.ReadDir(full)
	if len(entries) == 0 || path.Base(name) == ".git" {
		f.skipped = append(f.skipped, name)
		return err
	}
	for _, e := range entries {
		if err := f.read(path.Join(name, e.Name())); err != nil {
			return err
		}
	}
	return err
}

// resolve follows links within the folder. Docker would not show the container the target of any other link.
func (f *folder) resolve(name string) (string, error) {
	if !utf8.ValidString(name) {
		return "", fmt.Errorf("the name %q is not in UTF-8", name)
	}
	full, err := filepath.EvalSymlinks(filepath.Join(f.root, filepath.FromSlash(name)))
	if name == "." {
		f.root = full
		return full, err
	}
	if inside, relErr := filepath.Rel(f.root, full); err != nil || relErr != nil || !filepath.IsLocal(inside) {
		return "", fmt.Errorf("the link %.200s does not end within the folder", name)
	}
	return full, nil
}

// isEmpty overlooks the files that only keep a folder in Git, or that a file manager leaves.
func (f *folder) isEmpty() bool {
	return !slices.ContainsFunc(sorted(f.files), func(name string) bool {
		return !slices.Contains([]string{".gitkeep", ".keep", ".gitignore", ".DS_Store"}, path.Base(name))
	})
}

// partOf returns the largest part of the folder that has a file and contains no other mount.
// The parts are mounted one by one, because no mount point can be made in a read-only volume.
func (f *folder) partOf(name string) string {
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
