package debianimage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// Refresh writes an archive, unless it was written from the same spec and the same source files.
func Refresh(file string, spec ociarchive.Spec) error {
	folder := filepath.Dir(file)
	lock, err := os.Open(folder)
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil { // other runs share the folder
		return fmt.Errorf("locking %s: %w", folder, err)
	}
	want, err := fingerprint(spec)
	if err != nil {
		return err
	}
	note := hidden(file) + ".fingerprint"
	got, _ := os.ReadFile(note) // without the note the archive is written again
	if _, err := os.Stat(file); err == nil && bytes.Equal(got, want) {
		return nil
	}
	if err := write(file, spec); err != nil {
		return err
	}
	return os.WriteFile(note, want, 0o644)
}

// fingerprint is a hash of a spec and of the content of its source files.
func fingerprint(spec ociarchive.Spec) ([]byte, error) {
	hash := crc32.NewIEEE()
	if err := json.NewEncoder(hash).Encode(spec); err != nil {
		return nil, err
	}
	for _, layer := range spec.Layers {
		for _, name := range slices.Sorted(maps.Keys(layer)) {
			if layer[name].Source == "" {
				continue
			}
			data, err := os.ReadFile(layer[name].Source)
			if err != nil {
				return nil, fmt.Errorf("%w; the make target builds or installs it", err)
			}
			hash.Write(data)
		}
	}
	return hash.Sum(nil), nil
}

// hidden puts a dot before a file's name. Agents skip such files when they import a folder.
func hidden(file string) string { return filepath.Join(filepath.Dir(file), "."+filepath.Base(file)) }

// write replaces an archive at once.
func write(file string, spec ociarchive.Spec) error {
	opts := datadir.Options{Mode: 0o666, Durability: datadir.SyncNone, Temp: hidden(file)}
	return datadir.Write(file, opts, func(f *os.File) error { return ociarchive.Write(f, spec) })
}
