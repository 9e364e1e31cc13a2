package datadir

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
)

// HalfSuffix is appended to the name of a file while it is being written.
const HalfSuffix = ".new"

// Durability says what Write flushes to the disk. It matters only after a power cut: if just the process is killed,
// readers always find either the old file or the complete new one.
type Durability int

const (
	// SyncAll flushes the file and its directory, so the new file survives a power cut.
	SyncAll Durability = iota
	// SyncContent flushes only the file. A power cut may undo the replacement, but never leaves a partial file.
	SyncContent
	// SyncNone does not wait for the disk. After a power cut, the file may be empty or incomplete.
	SyncNone
)

// Options adjusts Write. The zero value writes a durable file that only its owner can read.
type Options struct {
	// Mode holds the permissions that the file is created with, before the umask. The default is 0600. For a mode that
	// does not depend on the umask, call Chmod on the file while writing it.
	Mode fs.FileMode
	// Durability is SyncAll by default.
	Durability Durability
	// Temp is the path of the temporary file, which must be on the same file system as the target. The default is the
	// target's path plus HalfSuffix. Write replaces any file that a crash has left there.
	Temp string
	// Unique appends a random suffix to the temporary name, so that several writers of one file may overlap. Files that
	// a crash leaves behind are then the caller's to remove.
	Unique bool
}

// Write replaces the file at path atomically. It passes a new temporary file to write, which must not close it, and then
// renames that file to path. If anything fails up to and including the rename, the old file stays and the temporary
// file is removed.
// If only the final sync of the directory fails, the new file is in place but may not survive a power cut.
func Write(path string, opts Options, write func(*os.File) error) error {
	f, err := createTemp(path, opts)
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil && opts.Durability != SyncNone {
		err = f.Sync()
	}
	if err != nil {
		// Removing the file does not free its blocks while a forked child still has a copy of the descriptor.
		_ = f.Truncate(0) // if this fails, the space is only freed a little later
	}
	// Close before the rename: Linux cannot execute a file that is open for writing, and Windows cannot rename it.
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if opts.Durability == SyncAll {
		return Sync(filepath.Dir(path))
	}
	return nil
}

// createTemp never reuses an existing file, which could be a link, be readable by others, or be open in another process.
func createTemp(path string, opts Options) (*os.File, error) {
	name := cmp.Or(opts.Temp, path+HalfSuffix)
	if opts.Unique {
		name += strconv.FormatUint(rand.Uint64(), 10)
	} else {
		_ = syscall.Unlink(name) // if the file stays, OpenFile fails
	}
	return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, cmp.Or(opts.Mode, 0o600))
}

// IsFull reports whether err means that the disk is full, or that the user's quota on it is used up.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// Bytes returns a function for Write that writes data.
func Bytes(data []byte) func(*os.File) error {
	return func(f *os.File) error {
		_, err := f.Write(data)
		return err
	}
}

// WriteFile replaces a file with data, using the default Options: after a crash or a power cut there is either the old
// file or the new one, and only its owner can read it.
func WriteFile(path string, data []byte) error {
	return Write(path, Options{}, Bytes(data))
}

// Put is like WriteFile, but does not wait for the disk. Use it for data that need not survive a power cut.
func Put(path string, data []byte) error {
	return Write(path, Options{Durability: SyncNone}, Bytes(data))
}

// Replace is like WriteFile, but takes the content from write. If write fails, the old file stays.
func Replace(path string, write func(io.Writer) error) error {
	return Write(path, Options{}, func(f *os.File) error { return write(f) })
}
