package datadir

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// HalfSuffix names what is being written, until it is whole.
const HalfSuffix = ".new"

// WriteFile replaces a file as a whole: after a crash or a power cut there is the old one or the new one. Only its owner
// may read it. A file has one writer at a time; what a crash leaves half-written beside it, the next write replaces.
func WriteFile(path string, data []byte) error {
	return Replace(path, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Put is WriteFile for what need not outlive the machine's power, and does not wait for the disk: this process may end at
// any moment, and its readers and successors find the old file or the new one. After a power cut it may be torn.
func Put(path string, data []byte) error {
	half := path + HalfSuffix
	err := os.WriteFile(half, data, 0o600)
	if err == nil {
		err = os.Rename(half, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(half))
	}
	return nil
}

// Replace is WriteFile for what write writes. If write fails, the old file stays, and nothing of the new one.
func Replace(path string, write func(io.Writer) error) error {
	half := path + HalfSuffix
	_ = syscall.Unlink(half) // an existing file may be a link, or readable by others; OpenFile fails if it stays
	f, err := os.OpenFile(half, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(half, path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(half))
	}
	return Sync(filepath.Dir(path))
}
