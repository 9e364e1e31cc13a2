package imagebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/backup/s3"
)

// blobStorage is a local directory or a prefix in S3. It holds blobs by their file names.
type blobStorage interface {
	// sizes lists the files. A directory that does not exist is empty.
	sizes(ctx context.Context) (map[string]int64, error)
	// nested lists the files in the direct subdirectories. It maps a file name to the paths at which get finds it. After an
	// error, it still returns what it has found.
	nested(ctx context.Context) (map[string][]string, error)
	put(ctx context.Context, b images.Blob, content io.Reader) error
	get(ctx context.Context, name string) (io.ReadCloser, error)
}

func openStorage(store s3.Config, address string) (blobStorage, error) {
	if !strings.HasPrefix(address, s3.Scheme) {
		return directory(address), nil
	}
	return openBucket(store, address)
}

func copyChecked(w io.Writer, b images.Blob, content io.Reader) error {
	check := digest.Digest(b.Digest).Verifier()
	_, err := io.Copy(io.MultiWriter(w, check), io.LimitReader(content, b.Size))
	if err == nil && !check.Verified() {
		return fmt.Errorf("the content of %s does not match its digest", b.Digest)
	}
	return err
}

type directory string

// sizes returns the size of each file by its name. A missing directory counts as empty, and a file that cannot be examined
// counts as absent.
func (d directory) sizes(context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	entries, err := os.ReadDir(string(d))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range entries {
		if info, err := os.Stat(filepath.Join(string(d), e.Name())); err == nil {
			sizes[e.Name()] = info.Size()
		}
	}
	return sizes, nil
}

func (d directory) nested(context.Context) (map[string][]string, error) {
	paths := map[string][]string{}
	entries, failures := os.ReadDir(string(d))
	for _, subdirectory := range entries {
		if !subdirectory.IsDir() {
			continue
		}
		files, err := os.ReadDir(filepath.Join(string(d), subdirectory.Name()))
		failures = errors.Join(failures, err)
		for _, file := range files {
			paths[file.Name()] = append(paths[file.Name()], filepath.Join(subdirectory.Name(), file.Name()))
		}
	}
	return paths, failures
}

func (d directory) put(_ context.Context, b images.Blob, content io.Reader) error {
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return err
	}
	return datadir.Replace(filepath.Join(string(d), images.FileName(b.Digest)), func(w io.Writer) error { return copyChecked(w, b, content) })
}

func (d directory) get(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(d), name))
}

type bucket struct {
	*s3.Bucket
	prefix string
}

func openBucket(store s3.Config, address string) (bucket, error) {
	b, prefix, err := store.Open(strings.TrimSuffix(address, "/") + "/")
	return bucket{b, prefix}, err
}

func (s bucket) sizes(ctx context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	objects, err := s.List(ctx, s.prefix)
	for _, o := range objects {
		sizes[strings.TrimPrefix(o.Key, s.prefix)] = o.Size
	}
	return sizes, err
}

func (s bucket) nested(ctx context.Context) (map[string][]string, error) {
	paths := map[string][]string{}
	sizes, err := s.sizes(ctx)
	for path := range sizes {
		if _, name, ok := strings.Cut(path, "/"); ok {
			paths[name] = append(paths[name], path)
		}
	}
	return paths, err
}

// put needs a temporary file unless content is a file, because a request to S3 is signed with the hash of its body.
func (s bucket) put(ctx context.Context, b images.Blob, content io.Reader) error {
	file, isFile := content.(io.ReaderAt)
	staging := io.Discard
	if !isFile {
		f, err := os.CreateTemp("", "holt-s3-")
		if err != nil {
			return err
		}
		// Errors of the cleanup are ignored, because the upload is over by then. At worst, a temporary file stays behind.
		defer os.Remove(f.Name())
		defer f.Close()
		file = f
		staging = f
	}
	if err := copyChecked(staging, b, content); err != nil {
		return err
	}
	return s.Put(ctx, s.prefix+images.FileName(b.Digest), file)
}

func (s bucket) get(ctx context.Context, name string) (io.ReadCloser, error) {
	content, _, err := s.Get(ctx, s.prefix+name)
	return content, err
}
