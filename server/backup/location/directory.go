package location

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// diskReserve is the space that Put leaves free, in bytes, because the Raft log may be on the same disk.
	diskReserve = 256 << 20
	// A file of up to smallFile bytes may use half of the reserve, because deleting backups takes a few small writes first.
	smallFile = 64 << 10
	// spaceCheckBytes is how many bytes Put writes between two checks of the free space.
	spaceCheckBytes = 16 << 20
)

// directory is the absolute path of a directory that serves as a store.
type directory string

func (d directory) Address(key string) string {
	return filepath.Join(string(d), filepath.FromSlash(key))
}

// checkRoot fails if the directory itself is missing. Its error never matches fs.ErrNotExist.
func (d directory) checkRoot() error {
	info, err := os.Stat(string(d))
	if err != nil {
		return fmt.Errorf("the backup directory is not available (%v): create it, or mount its disk", err)
	}
	if !info.IsDir() {
		return fmt.Errorf("%s is not a directory", string(d))
	}
	return nil
}

// explain keeps a missing directory from being taken for a missing file.
func (d directory) explain(err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if rootErr := d.checkRoot(); rootErr != nil {
		return rootErr
	}
	return err
}

func (d directory) List(ctx context.Context, dir string) ([]File, error) {
	return d.list(ctx, dir, true)
}

func (d directory) Files(ctx context.Context, dir string) ([]File, error) {
	return d.list(ctx, dir, false)
}

func (d directory) list(ctx context.Context, dir string, recursive bool) ([]File, error) {
	entries, err := d.readDir(ctx, dir)
	if err != nil {
		return nil, err
	}
	var files []File
	for _, entry := range entries {
		if entry.IsDir() && recursive {
			nested, err := d.List(ctx, dir+entry.Name()+"/")
			if err != nil {
				return nil, err
			}
			files = append(files, nested...)
			continue
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // it was deleted or renamed just now
		}
		if err != nil {
			return nil, err
		}
		if info.Mode().IsRegular() {
			files = append(files, File{Key: dir + entry.Name(), Size: info.Size(), LastModified: info.ModTime()})
		}
	}
	return files, nil
}

func (d directory) Directories(ctx context.Context, dir string) ([]string, error) {
	entries, err := d.readDir(ctx, dir)
	var names []string
	for _, entry := range entries {
		if entry.IsDir() {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

// readDir takes a missing subdirectory for an empty one, as a bucket does.
func (d directory) readDir(ctx context.Context, dir string) ([]fs.DirEntry, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(d.Address(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, d.checkRoot()
	}
	return entries, err
}

func (d directory) Size(_ context.Context, key string) (int64, error) {
	info, err := os.Stat(d.Address(key))
	if err != nil {
		return 0, d.explain(err)
	}
	return info.Size(), nil
}

func (d directory) Get(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	return d.GetRange(ctx, key, 0, math.MaxInt64)
}

func (d directory) GetRange(_ context.Context, key string, offset, length int64) (io.ReadCloser, int64, error) {
	f, err := os.Open(d.Address(key))
	if err != nil {
		return nil, 0, d.explain(err)
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	size := max(0, min(length, info.Size()-offset))
	section := struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(f, offset, size), f}
	return section, size, nil
}

func (d directory) Put(ctx context.Context, key string, content *io.SectionReader) error {
	if err := d.makeDir(path.Dir(key)); err != nil {
		return err
	}
	options := datadir.Options{Unique: true} // another server may be writing the same file
	return datadir.Write(d.Address(key), options, func(f *os.File) error {
		return d.copy(ctx, f, content)
	})
}

// makeDir durably creates a subdirectory and its parents, but not the directory itself.
func (d directory) makeDir(dir string) error {
	if dir == "." {
		return d.checkRoot()
	}
	if _, err := os.Stat(d.Address(dir)); err == nil {
		return nil
	}
	parent := path.Dir(dir)
	if err := d.makeDir(parent); err != nil {
		return err
	}
	if err := os.Mkdir(d.Address(dir), 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return datadir.Sync(d.Address(parent))
}

// copy stops when the disk is nearly full, or ctx ends.
func (d directory) copy(ctx context.Context, to io.Writer, from io.Reader) error {
	// A large file is checked against the whole reserve right after its first bytes.
	reserve := uint64(diskReserve / 2)
	step := int64(smallFile + 1)
	for ctx.Err() == nil {
		free, _, err := datadir.Space(string(d))
		if err != nil {
			return d.explain(err)
		}
		if free < reserve {
			return fmt.Errorf("the disk of %s is full (%d MiB are available, and %d MiB must stay free): free up space there",
				string(d), free>>20, diskReserve>>20)
		}
		_, err = io.CopyN(to, from, step)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		reserve = diskReserve
		step = spaceCheckBytes
	}
	return ctx.Err()
}

// Delete is durable too. Otherwise a power cut could bring back one of restic's indexes without the files that it lists.
func (d directory) Delete(_ context.Context, key string) error {
	err := os.Remove(d.Address(key))
	if errors.Is(err, fs.ErrNotExist) {
		return d.checkRoot()
	}
	if err != nil {
		return err
	}
	return datadir.Sync(d.Address(path.Dir(key)))
}
