package imagebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/s3"
)

// maxListedFailures is the most images that one error lists.
const maxListedFailures = 10

// Client copies blobs between a cluster and a directory.
type Client struct {
	api      *client.Client
	storage  blobStorage
	files    map[string]int64
	progress backup.Progress
}

// Result counts the cluster's manifests, and the blobs that had to be copied.
type Result struct {
	Manifests, Blobs int
	Bytes            int64
}

// NewClient lists the directory at address, which is a path or begins with s3://.
func NewClient(ctx context.Context, api *client.Client, store s3.Config, address string, progress backup.Progress) (*Client, error) {
	f, err := openStorage(store, address)
	if err != nil {
		return nil, err
	}
	files, err := f.sizes(ctx)
	return &Client{api, f, files, progress}, err
}

// Manifests lists the manifests of all namespaces. A server without the kind has no manifests.
func Manifests(ctx context.Context, api *client.Client) ([]images.Manifest, error) {
	var list images.List[images.ManifestSpec]
	err := api.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(images.Manifests, "", "", "")}, &list)
	if apierrors.IsNotFound(err) {
		err = nil
	}
	return list.Items, err
}

// Save copies the blobs that the directory lacks. On error, the Result still counts the blobs that were copied.
func (c *Client) Save(ctx context.Context) (Result, error) {
	return c.forEach(ctx, func(path string, b images.Blob) (bool, error) {
		name := images.FileName(b.Digest)
		if size, ok := c.files[name]; ok && size == b.Size {
			return false, nil
		}
		store := func(content io.Reader) error {
			return c.storage.put(ctx, b, c.progress.Reader(name[:19], content, b.Size))
		}
		if err := c.api.Download(ctx, client.Download{Path: path + b.Digest, Receive: store}); err != nil {
			return false, err
		}
		c.files[name] = b.Size
		return true, nil
	})
}

// Restore uploads the blobs that the cluster lacks. It also looks in the directory's subdirectories, so it can read the
// directory images of a server, which has one for each namespace. On error, the Result still counts the blobs that were
// copied.
func (c *Client) Restore(ctx context.Context) (Result, error) {
	// An unreadable subdirectory only matters if a blob is missing, so its error is reported then.
	nested, listErr := c.storage.nested(ctx)
	return c.forEach(ctx, func(path string, b images.Blob) (bool, error) {
		// Only a 404 leads to an upload. Success means that the cluster has the blob, and any other error fails the image.
		if err := c.api.Do(ctx, client.Request{Method: http.MethodHead, Path: path + b.Digest}, nil); !apierrors.IsNotFound(err) {
			return false, err
		}
		name := images.FileName(b.Digest)
		files := nested[name]
		if _, ok := c.files[name]; ok {
			files = slices.Concat([]string{name}, files)
		}
		if len(files) == 0 {
			missing := fmt.Errorf("the directory has no file %s: pass the directory that the images were saved to, or the "+
				"directory images in a server's data directory, or push the image again", name)
			return false, errors.Join(missing, listErr)
		}
		// Several namespaces may have the blob, and on a damaged disk only some of these copies may be intact.
		var failures error
		for _, file := range files {
			err := c.upload(ctx, path, b, file)
			if err == nil {
				return true, nil
			}
			failures = errors.Join(failures, fmt.Errorf("%s: %w", file, err))
		}
		return false, failures
	})
}

// upload sends a file to the repository whose blobs are at path. The server checks the content against the digest.
func (c *Client) upload(ctx context.Context, path string, b images.Blob, file string) error {
	label := images.FileName(b.Digest)[:19]
	open := func() (io.ReadCloser, error) {
		content, err := c.storage.get(ctx, file)
		if err != nil {
			return nil, err
		}
		return struct {
			io.Reader
			io.Closer
		}{c.progress.Reader(label, content, b.Size), content}, nil
	}
	return c.api.Do(ctx, client.Request{Method: http.MethodPost, Path: path + "uploads/", Query: "digest=" + b.Digest,
		Body: open, ContentType: "application/octet-stream", Idempotent: true}, nil)
}

// forEach calls transfer for each blob, with the path of its repository's blobs. A failed image does not stop the others.
// Up to maxListedFailures failures are returned together at the end, along with a Result that counts what was copied. An
// invalid digest or the end of ctx stops it at once.
func (c *Client) forEach(ctx context.Context, transfer func(path string, b images.Blob) (copied bool, err error)) (Result, error) {
	manifests, err := Manifests(ctx, c.api)
	if err != nil {
		return Result{}, err
	}
	r := Result{Manifests: len(manifests)}
	var failures []error
	for _, m := range manifests {
		ref := images.Reference{Namespace: m.Namespace, Name: m.Spec.Repository, Digest: m.Spec.Digest}
		for _, b := range m.Spec.Blobs {
			if !images.IsDigest(b.Digest) { // it becomes a file's name
				return r, fmt.Errorf("the server returned an invalid digest %.80q", b.Digest)
			}
			copied, err := transfer(images.Path+ref.Repository()+"/blobs/", b)
			if ctx.Err() != nil {
				return r, ctx.Err()
			}
			if err != nil {
				failures = append(failures, fmt.Errorf("%s: %w", ref, err))
				break
			}
			if copied {
				r.Blobs++
				r.Bytes += b.Size
			}
		}
	}
	if n := len(failures); n > 0 {
		return r, fmt.Errorf("%d of %d images were not copied:\n%w", n, r.Manifests, errors.Join(failures[:min(n, maxListedFailures)]...))
	}
	return r, nil
}
