package imagefile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
)

// directory gives access to the files below a root. They stay open until close.
type directory struct {
	root *os.Root

	mu     sync.Mutex
	opened []*os.File // guarded by mu
}

// open returns the content of a regular file, which stays open until the directory is closed.
func (f *directory) open(name string) (*io.SectionReader, error) {
	info, err := f.root.Stat(name)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%w: the directory has %w %.200q", ErrCorrupt, ErrNoFile, name)
	}
	if err != nil {
		return nil, openError(name, err)
	}
	file, err := f.root.Open(name)
	if err != nil {
		return nil, openError(name, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.opened = append(f.opened, file)
	return io.NewSectionReader(file, 0, info.Size()), nil
}

// openError replaces a PathError, which would print the untrusted name without quotes.
func openError(name string, pathErr error) error {
	return fmt.Errorf("open %.200q: %w", name, errors.Unwrap(pathErr))
}

func (f *directory) close() error {
	err := f.root.Close()
	for _, file := range f.opened {
		err = errors.Join(err, file.Close())
	}
	return err
}
