package record

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// suffix is the file extension of records. A temporary file that a crash leaves behind does not have it.
const suffix = ".json"

// Write stores value as JSON at path, atomically, with mode 0600.
func Write(path string, value any) error { return write(path, value, datadir.Put) }

// Commit is like Write, but the record also survives a power cut.
func Commit(path string, value any) error { return write(path, value, datadir.WriteFile) }

func write(path string, value any, put func(string, []byte) error) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	if err := put(path, data); err != nil {
		return fmt.Errorf("record %s: %w", filepath.Base(path), err)
	}
	return nil
}

// ErrDamaged means that a record was read but cannot be decoded, so reading it again will not help.
var ErrDamaged = errors.New("damaged")

// Read fills in value from path.
func Read(path string, value any) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(data, value); err != nil {
		return fmt.Errorf("record %s: %w: %w", filepath.Base(path), ErrDamaged, err)
	}
	return nil
}

// ReadAll reads every record in dir, sorted by name. A missing directory counts as empty.
func ReadAll[T any](dir string) ([]T, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []T
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), suffix) {
			continue
		}
		var one T
		if err := Read(filepath.Join(dir, entry.Name()), &one); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}

// Remove deletes a record. It succeeds if the record does not exist.
func Remove(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
