package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	// minPartSize is the size above which an object is uploaded in parts, one of which is in memory at a time. It is
	// larger than restic's packs, so that those need one request and no buffer.
	minPartSize = 32 << 20
	// maxParts is S3's limit on the parts of an object.
	maxParts = 10_000
	// abortTimeout limits how long a canceled upload may take to remove its parts.
	abortTimeout = 5 * time.Second
	// maxListed limits the result of a listing. A restic repository has one object for about 16 MiB of data.
	maxListed = 1_000_000
)

// Bucket is one bucket of a store.
type Bucket struct {
	name, region string
	client       *minio.Core
}

// Object describes a stored object.
type Object struct {
	Key          string
	Size         int64
	LastModified time.Time
}

// Address returns the s3:// address of a key.
func (b *Bucket) Address(key string) string { return Scheme + b.name + "/" + key }

// Put stores an object. The store checks its hash, and keeps all of it or nothing.
func (b *Bucket) Put(ctx context.Context, key string, content *io.SectionReader) error {
	size := content.Size()
	partSize := max(minPartSize, size/maxParts+1)
	options := minio.PutObjectOptions{
		PartSize:       uint64(partSize),
		SendContentMd5: true, // buckets with Object Lock require it
	}
	stored, err := b.client.Client.PutObject(ctx, b.name, key, content, size, options)
	if err != nil && ctx.Err() != nil && size > partSize {
		b.removeParts(ctx, key)
	}
	if err == nil && stored.ETag == "" { // a web server may answer everything with 200
		err = errors.New("the response has no ETag, so the object may not have been stored: check --s3-endpoint")
	}
	return b.explain(http.MethodPut, key, err)
}

// removeParts aborts an upload whose context is done. minio-go aborts failed uploads itself, but it uses their context for that.
func (b *Bucket) removeParts(ctx context.Context, key string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	_ = b.client.RemoveIncompleteUpload(ctx, b.name, key) // parts that stay behind only take up space
}

// Get opens an object. size is zero if the store does not report it. If the object is missing, the error matches
// fs.ErrNotExist.
func (b *Bucket) Get(ctx context.Context, key string) (content io.ReadCloser, size int64, err error) {
	content, object, _, err := b.client.GetObject(ctx, b.name, key, minio.GetObjectOptions{})
	return content, max(0, object.Size), b.explain(http.MethodGet, key, err)
}

// GetRange is like Get for length bytes from offset on. size is less than length if the object ends before that.
func (b *Bucket) GetRange(ctx context.Context, key string, offset, length int64) (content io.ReadCloser, size int64, err error) {
	var options minio.GetObjectOptions
	options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+length-1))
	content, object, _, err := b.client.GetObject(ctx, b.name, key, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, 0, nil
	}
	if err == nil && (object.Size < 0 || object.Size > length) {
		err = errors.Join(errNoRanges, content.Close())
	}
	if err != nil {
		return nil, 0, b.explain(http.MethodGet, key, err)
	}
	return content, object.Size, nil
}

// Size returns the size of an object. If the object is missing, the error matches fs.ErrNotExist.
func (b *Bucket) Size(ctx context.Context, key string) (int64, error) {
	objects, err := b.List(ctx, key) // the answer to HEAD would not tell a missing object from a missing bucket
	if err != nil {
		return 0, err
	}
	at := slices.IndexFunc(objects, func(o Object) bool { return o.Key == key })
	if at < 0 {
		return 0, fmt.Errorf("%s: %w", b.Address(key), fs.ErrNotExist)
	}
	return objects[at].Size, nil
}

// Delete removes an object. It is no error if the object is missing.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	err := b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
	// minio-go accepts only S3's own answer, which is 204. Other stores answer with 200, or report a missing object.
	response := minio.ToErrorResponse(err)
	isPlainOK := response.StatusCode == http.StatusOK && !hasErrorDocument(response)
	if isPlainOK || isMissingObject(response) {
		return nil
	}
	return b.explain(http.MethodDelete, key, err)
}

// List returns all objects whose keys begin with prefix.
func (b *Bucket) List(ctx context.Context, prefix string) ([]Object, error) {
	return b.list(ctx, minio.ListObjectsOptions{Prefix: prefix, Recursive: true})
}

// Files returns the objects that are directly in dir, which is empty or ends with a slash.
func (b *Bucket) Files(ctx context.Context, dir string) ([]Object, error) {
	entries, err := b.list(ctx, minio.ListObjectsOptions{Prefix: dir})
	files := slices.DeleteFunc(entries, func(entry Object) bool {
		_, isDirectory := subdirectory(dir, entry)
		return isDirectory
	})
	return files, err
}

// Directories returns the names of the directories that are directly in dir, which is empty or ends with a slash.
func (b *Bucket) Directories(ctx context.Context, dir string) ([]string, error) {
	entries, err := b.list(ctx, minio.ListObjectsOptions{Prefix: dir})
	var names []string
	for _, entry := range entries {
		if name, ok := subdirectory(dir, entry); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// subdirectory returns the name of an entry in the listing of dir, and whether the entry is a directory.
func subdirectory(dir string, entry Object) (name string, ok bool) {
	return strings.CutSuffix(strings.TrimPrefix(entry.Key, dir), "/")
}

func (b *Bucket) list(ctx context.Context, options minio.ListObjectsOptions) ([]Object, error) {
	var entries []Object
	for entry := range b.client.ListObjectsIter(ctx, b.name, options) {
		if entry.Err != nil {
			return nil, b.explain(http.MethodGet, "", entry.Err)
		}
		if len(entries) == maxListed {
			return nil, fmt.Errorf("the listing of %s is too long: use a directory with fewer objects", b.Address(options.Prefix))
		}
		entries = append(entries, Object{Key: entry.Key, Size: entry.Size, LastModified: entry.LastModified})
	}
	// When the context is done, minio-go stops between two pages without an error.
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return entries, nil
}
