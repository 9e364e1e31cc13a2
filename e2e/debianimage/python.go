package debianimage

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// Python describes an image of Debian's Python, with pip and the PostgreSQL driver pg8000. Its pip asks no index.
func Python() (ociarchive.Spec, error) {
	program, err := filepath.EvalSymlinks("/usr/bin/python3")
	layer := ociarchive.Layer{"/bin/sh": {Link: "/usr/bin/dash"}, "/tmp/": {Mode: 0o1777}}
	failures := []error{err, AddPrograms(layer, "dash python3")}
	trees := []string{"/usr/lib/" + filepath.Base(program)}
	// The dependencies of pg8000 differ between Debian's releases.
	for pattern := range strings.FieldsSeq("pip pg8000* six* scramp* asn1crypto* *dateutil*") {
		found, _ := filepath.Glob("/usr/lib/python3/dist-packages/" + pattern) // the patterns are valid
		trees = append(trees, found...)
	}
	for _, tree := range trees {
		failures = append(failures, filepath.WalkDir(tree, func(file string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.IsDir() && (entry.Name() == "__pycache__" || entry.Name() == "test" || strings.HasPrefix(entry.Name(), "config-")):
				return fs.SkipDir
			case entry.Type().IsRegular():
				layer[file] = ociarchive.File{Source: file}
			}
			if strings.HasSuffix(file, ".so") {
				return AddLibraries(layer, file)
			}
			return nil
		}))
	}
	env := []string{"PATH=/usr/bin", "PIP_NO_INDEX=1", "PIP_BREAK_SYSTEM_PACKAGES=1"}
	return ociarchive.Spec{Name: "holt.local/python:1", Layers: []ociarchive.Layer{layer}, Config: ociv1.ImageConfig{Env: env}}, errors.Join(failures...)
}
