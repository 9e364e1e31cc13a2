package sized

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/agent/volume/diskimage"
)

// Stored describes a complete disk image, as the node's disk shows it.
type Stored struct {
	Name string
	// ID and Capacity are zero if the copy's state cannot be read.
	ID, Size, Capacity int64
	Mirrored           bool
	// InTransit is set for the source and the target of a move, which has left the same data on another node.
	InTransit bool
	// Unclaimed is set if the image has been without a record, and no record has used its data since.
	Unclaimed bool
}

// Scan lists the disk images in Dir, except those that a move has not filled yet. It does not wait for any device. If it
// cannot examine some of them, it returns the others along with the error.
func (m *Manager) Scan() ([]Stored, error) {
	entries, err := os.ReadDir(m.cfg.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	errs := []error{err}
	var all []Stored
	for _, e := range entries {
		if !isCopyDir(e) {
			continue
		}
		stored, complete, err := m.examine(e.Name())
		errs = append(errs, err)
		if complete {
			all = append(all, stored)
		}
	}
	return all, errors.Join(errs...)
}

func isCopyDir(e fs.DirEntry) bool { return e.IsDir() && e.Name() != "lost+found" }

func (m *Manager) examine(name string) (stored Stored, complete bool, err error) {
	// Read the markers first. In the other order, an image that is being erased would seem to have lost them.
	marks, err := readMarkers(m.Dir(name))
	if err != nil || marks[partial] {
		return Stored{}, false, err
	}
	size, err := diskimage.Size(m.ImagePath(name))
	if errors.Is(err, fs.ErrNotExist) {
		return Stored{}, false, nil
	}
	if err != nil {
		return Stored{}, false, err
	}
	saved, _ := readState(m.Dir(name)) // the image is worth listing without it, and load has logged the error
	return Stored{
		Name: name, ID: saved.ID, Size: size, Capacity: saved.Capacity, Mirrored: saved.Mirrored,
		InTransit: marks[leaving] || marks[received], Unclaimed: marks[unclaimed],
	}, true, nil
}

// readState reads the stateFile in a copy's directory.
func readState(dir string) (state, error) {
	var saved state
	data, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err != nil {
		return state{}, err
	}
	if err := json.Unmarshal(data, &saved); err != nil {
		return state{}, err
	}
	return saved, nil
}
