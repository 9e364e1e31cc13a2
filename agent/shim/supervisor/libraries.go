//go:build linux && cgo

package supervisor

import (
	"debug/elf"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// librariesDir is the directory of shared libraries in the root of a pause.
const librariesDir = "/lib"

// sharedLibraries returns the files that this program needs to start, keyed by their path in an empty root. A static shim
// needs none. A holt binary from go install needs the loader, libc and perhaps libseccomp. A mapped file that cannot be
// read as a library is left out.
func sharedLibraries() (map[string]string, error) {
	self, err := elf.Open("/proc/self/exe")
	if err != nil {
		return nil, err
	}
	defer self.Close()
	i := slices.IndexFunc(self.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP })
	if i < 0 {
		return nil, nil
	}
	interpreter, err := io.ReadAll(self.Progs[i].Open())
	if err != nil {
		return nil, err
	}
	loader := unix.ByteSliceToString(interpreter)
	files := map[string]string{loader: loader}
	mappings, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(mappings)) {
		if fields := strings.Fields(line); len(fields) == 6 && fields[1] == "r-xp" {
			for _, name := range sonames(fields[5]) {
				files[filepath.Join(librariesDir, name)] = fields[5]
			}
		}
	}
	return files, nil
}

// sonames returns the names under which the loader looks for a library, or nil if path cannot be read or is not a library.
func sonames(path string) []string {
	library, err := elf.Open(path)
	if err != nil {
		return nil
	}
	defer library.Close()
	names, _ := library.DynString(elf.DT_SONAME) // a file without a readable name is not treated as a library
	return names
}

// copyLibraries copies the files into root. A bind mount would give containers access to the host's own files.
func copyLibraries(root string, files map[string]string) error {
	for target, source := range files {
		content, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		target = filepath.Join(root, target)
		if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(target, content, 0o555); err != nil {
			return err
		}
	}
	return nil
}
