package debianimage

import (
	"debug/elf"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// libraryFolders are where Debian's loader looks, for 64-bit machines.
var libraryFolders = []string{
	"/lib/x86_64-linux-gnu", "/usr/lib/x86_64-linux-gnu", "/lib/aarch64-linux-gnu", "/usr/lib/aarch64-linux-gnu",
}

// programFolders are where Debian's packages put programs. PATH may lead to other builds.
var programFolders = []string{"/usr/bin", "/usr/sbin", "/bin", "/sbin"}

// AddPrograms adds programs of this machine, with the libraries that they load.
func AddPrograms(layer ociarchive.Layer, names string) error {
	for name := range strings.FieldsSeq(names) {
		file, err := find(programFolders, name)
		if err != nil {
			return fmt.Errorf("%w; the make target installs it", err)
		}
		layer["/usr/bin/"+name] = ociarchive.File{Source: file, Mode: 0o755}
		if err := AddLibraries(layer, file); err != nil {
			return fmt.Errorf("the libraries of %s: %w", file, err)
		}
	}
	return nil
}

// AddLibraries adds the loader and the libraries of a program, and theirs in turn.
func AddLibraries(layer ociarchive.Layer, program string) error {
	f, err := elf.Open(program)
	if err != nil {
		return err
	}
	defer f.Close()
	libraries, err := f.ImportedLibraries()
	if err != nil {
		return err
	}
	if section := f.Section(".interp"); section != nil {
		loader, err := section.Data()
		if err != nil {
			return err
		}
		name := strings.TrimRight(string(loader), "\x00")
		layer[name] = ociarchive.File{Source: name, Mode: 0o755}
	}
	for _, library := range libraries {
		file, err := find(libraryFolders, library)
		if err != nil {
			return fmt.Errorf("%s: %w", program, err)
		}
		if _, ok := layer[file]; ok {
			continue
		}
		layer[file] = ociarchive.File{Source: file, Mode: 0o755}
		if err := AddLibraries(layer, file); err != nil {
			return err
		}
	}
	return nil
}

func find(folders []string, name string) (string, error) {
	for _, folder := range folders {
		file := filepath.Join(folder, name)
		if _, err := os.Stat(file); err == nil {
			return file, nil
		}
	}
	return "", fmt.Errorf("%s: %w", name, os.ErrNotExist)
}
