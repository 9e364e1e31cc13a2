package checkpoint

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// File is the file of one value.
type File struct {
	path  string
	value any
	saved []byte
}

// Open decodes the file, if it exists, into the pointer value. A damaged file is an error, because ignoring it could give
// one device to two pods.
func Open(path string, value any) (*File, error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(data, value)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w; delete this node's pods that use devices, and then remove only this file", path, err)
	}
	saved, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	return &File{path, value, saved}, nil
}

// Save writes the value and syncs the disk, unless the file has this value already.
func (f *File) Save() error {
	data, err := json.Marshal(f.value)
	if err != nil || bytes.Equal(data, f.saved) {
		return err
	}
	f.saved = nil // after a failure the file may have either value
	if err := datadir.WriteFile(f.path, data); err != nil {
		return fmt.Errorf("record the node's devices: %w", err)
	}
	f.saved = data
	return nil
}

// SaveRelease is Save for a change that only takes devices away from a pod. A full disk is not an error, because removing
// pods is the way to free space. The next Save then writes the change, before the devices go to another pod. An agent that
// restarts earlier finds the pod in the file, and releases its devices again.
func (f *File) SaveRelease() error {
	if err := f.Save(); !datadir.IsFull(err) {
		return err
	}
	return nil
}
