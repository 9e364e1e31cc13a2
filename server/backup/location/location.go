package location

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/backup/s3"
)

// The directories of a cluster that do not belong to a server.
const (
	ImagesDir  = "_images"
	VolumesDir = "_volumes"
)

// File describes a stored file. Its Key is its name, relative to the Location that has listed it.
type File = s3.Object

// store is a bucket, or a directory that behaves like one. See s3.Bucket for the methods.
type store interface {
	List(ctx context.Context, dir string) ([]File, error)
	Files(ctx context.Context, dir string) ([]File, error)
	Directories(ctx context.Context, dir string) ([]string, error)
	Address(key string) string
	Size(ctx context.Context, key string) (int64, error)
	Get(ctx context.Context, key string) (io.ReadCloser, int64, error)
	GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, int64, error)
	Put(ctx context.Context, key string, content *io.SectionReader) error
	Delete(ctx context.Context, key string) error
}

// Error is a failure of the location. Its text may show where the backups are stored, which only administrators may know.
type Error struct{ Err error }

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// asError wraps an error of the store, which may be nil.
func asError(err error) error {
	if err == nil {
		return nil
	}
	return &Error{Err: err}
}

// Location is a directory in a bucket or on a disk. The names of its files may contain slashes.
type Location struct {
	store  store
	prefix string                      // empty, or ends with a slash
	guard  func(context.Context) error // may be nil
}

// Open returns the location at an s3:// address or at the path of a directory. It does not access the location, and never
// creates the directory.
func Open(config s3.Config, address string) (Location, error) {
	if !strings.HasPrefix(address, s3.Scheme) {
		if strings.Contains(address, "://") {
			return Location{}, fmt.Errorf("%q is not supported: use s3://BUCKET/PREFIX, or the path of a directory", address)
		}
		root, err := filepath.Abs(address)
		return Location{store: directory(root)}, err
	}
	bucket, prefix, err := config.Open(address)
	if err != nil {
		return Location{}, err
	}
	return Location{store: bucket}.Sub(prefix), nil
}

// Sub returns a subdirectory, which need not exist.
func (l Location) Sub(dir string) Location {
	prefix := path.Join("/", l.prefix, dir)[1:]
	if prefix != "" {
		prefix += "/"
	}
	l.prefix = prefix
	return l
}

// Guarded returns a location that calls guard before each Put and Delete, and changes nothing if that fails.
func (l Location) Guarded(guard func(context.Context) error) Location {
	l.guard = guard
	return l
}

func (l Location) mayChange(ctx context.Context) error {
	if l.guard == nil {
		return nil
	}
	return l.guard(ctx)
}

// Cluster returns the directory of the cluster with this ID.
func (l Location) Cluster(id string) Location { return l.Sub(fmt.Sprintf("%.16s", id)) }

var clusterDirPattern = regexp.MustCompile(`^[0-9a-f]{16}$`)

// IsClusterDir reports whether a name can be that of a cluster's directory.
func IsClusterDir(name string) bool { return clusterDirPattern.MatchString(name) }

// IsDirectory reports whether the location is on a disk, and not in a bucket.
func (l Location) IsDirectory() bool {
	_, isDirectory := l.store.(directory)
	return isDirectory
}

// Room returns how many more bytes Put would accept, and the size of the disk. Neither is known for a bucket, or for a disk that
// does not answer.
func (l Location) Room() (room, diskSize int64, isKnown bool) {
	root, isDirectory := l.store.(directory)
	if !isDirectory {
		return 0, 0, false
	}
	free, size, err := datadir.Space(string(root))
	return int64(free) - diskReserve, int64(size), err == nil
}

// Address returns the s3:// address or the path of a file.
func (l Location) Address(name string) string { return l.store.Address(l.prefix + name) }

// String returns the address of the location itself.
func (l Location) String() string { return strings.TrimSuffix(l.Address(""), "/") }

// List returns all files, including those in subdirectories. On a disk, they include the files that a Put is
// writing or has left behind in a crash, which IsPartial recognizes.
func (l Location) List(ctx context.Context) ([]File, error) {
	files, err := l.store.List(ctx, l.prefix)
	for i := range files {
		files[i].Key = strings.TrimPrefix(files[i].Key, l.prefix)
	}
	return files, asError(err)
}

// Files is like List, but leaves out the subdirectories.
func (l Location) Files(ctx context.Context) ([]File, error) {
	files, err := l.store.Files(ctx, l.prefix)
	for i := range files {
		files[i].Key = strings.TrimPrefix(files[i].Key, l.prefix)
	}
	return files, asError(err)
}

// IsPartial reports whether a name is that of an unfinished file.
func IsPartial(name string) bool {
	return strings.HasSuffix(strings.TrimRight(name, "0123456789"), datadir.HalfSuffix)
}

// Directories returns the names of the direct subdirectories.
func (l Location) Directories(ctx context.Context) ([]string, error) {
	names, err := l.store.Directories(ctx, l.prefix)
	return names, asError(err)
}

// Size returns the size of a file.
func (l Location) Size(ctx context.Context, name string) (int64, error) {
	size, err := l.store.Size(ctx, l.prefix+name)
	return size, asError(err)
}

// Get opens a file. size is zero if a bucket does not report it.
func (l Location) Get(ctx context.Context, name string) (content io.ReadCloser, size int64, err error) {
	content, size, err = l.store.Get(ctx, l.prefix+name)
	return content, size, asError(err)
}

// GetRange is like Get for length bytes from offset on. size is less than length if the file ends before that.
func (l Location) GetRange(ctx context.Context, name string, offset, length int64) (content io.ReadCloser, size int64, err error) {
	content, size, err = l.store.GetRange(ctx, l.prefix+name, offset, length)
	return content, size, asError(err)
}

// Read returns the content of a small file. It stops reading after limit bytes.
func (l Location) Read(ctx context.Context, name string, limit int64) ([]byte, error) {
	content, _, err := l.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	defer content.Close()
	data, err := io.ReadAll(io.LimitReader(content, limit))
	if err != nil {
		return nil, asError(fmt.Errorf("read %s: %w", l.Address(name), err))
	}
	return data, nil
}

// Put creates or replaces a file.
func (l Location) Put(ctx context.Context, name string, content *io.SectionReader) error {
	if err := l.mayChange(ctx); err != nil {
		return err
	}
	return asError(l.store.Put(ctx, l.prefix+name, content))
}

// Write is Put for content that is in memory.
func (l Location) Write(ctx context.Context, name string, content []byte) error {
	return l.Put(ctx, name, io.NewSectionReader(bytes.NewReader(content), 0, int64(len(content))))
}

// Delete removes a file. It is no error if the file is missing.
func (l Location) Delete(ctx context.Context, name string) error {
	if err := l.mayChange(ctx); err != nil {
		return err
	}
	return asError(l.store.Delete(ctx, l.prefix+name))
}
