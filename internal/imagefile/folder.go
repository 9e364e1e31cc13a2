package imagefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
)

// folder gives access to the files below a root. They stay open until close.
type folder struct {
	root *os.Root

	mu     sync.Mutex
	opened []*os.File // guarded by mu
}

func (f *folder) open(name string) (*io.SectionReader, error) {
	info, err := f.root.Stat(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%w: the folder has %w %.200q", ErrCorrupt, ErrNoFile, name)
	}
	var file *os.File
	if err == nil {
		file, err = f.root.Open(name)
	}
	if err != nil {
		return nil, fmt.Errorf("open %.200q: %w", name, errors.Unwrap(err)) // the PathError has the name without quotes
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.opened = append(f.opened, file)
	return io.NewSectionReader(file, 0, info.Size()), nil
}

func (f *folder) close() error {
	err := f.root.Close()
	for _, file := range f.opened {
		err = errors.Join(err, file.Close())
	}
	return err
}
