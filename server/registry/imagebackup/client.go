package imagebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
)

// maxListedFailures is the most images or files that one error lists.
const maxListedFailures = 10

// Client copies blobs between a cluster and a directory.
type Client struct {
	// Ring encrypts and decrypts the blobs. If it has no keys, the Client asks the cluster for its ring when it needs one.
	Ring encryption.Ring
	// Plain makes Save write unencrypted files.
	Plain bool

	api *client.Client
	dir *directory
	// listErr says why a subdirectory could not be listed.
	listErr  error
	progress backup.Progress
}

// Result counts the cluster's manifests, and the blobs that were copied.
type Result struct {
	Manifests, Blobs int
	Bytes            int64
}

// NewClient lists the directory at address, which is a path or begins with s3://.
func NewClient(ctx context.Context, api *client.Client, store s3.Config, address string, progress backup.Progress) (*Client, error) {
	dir, err := location.Open(store, address)
	if err != nil {
		return nil, err
	}
	c := &Client{api: api, progress: progress}
	var files []location.File
	if dir.IsDirectory() {
		files, err = c.listLocal(dir, "")
	} else {
		files, err = dir.List(ctx)
	}
	c.dir = newDirectory(dir, files)
	return c, err
}

// listLocal lists a directory on this machine, and its direct subdirectories. Unlike Location.List, it accepts any directory
// that a user may pass: one that is still missing, or that has symbolic links or an unreadable lost+found.
func (c *Client) listLocal(dir location.Location, prefix string) (files []location.File, err error) {
	entries, err := os.ReadDir(dir.Address(prefix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		name := prefix + entry.Name()
		if entry.IsDir() && prefix == "" {
			nested, err := c.listLocal(dir, name+"/")
			c.listErr = errors.Join(c.listErr, err)
			files = append(files, nested...)
		} else if info, err := os.Stat(dir.Address(name)); err == nil { // a file that cannot be examined counts as absent
			files = append(files, location.File{Key: name, Size: info.Size()})
		}
	}
	return files, err
}

// openKeys opens the directory's data keys.
func (c *Client) openKeys(ctx context.Context) error {
	if c.Ring.Primary() == "" {
		request := client.Request{Method: http.MethodGet, Path: holtapi.PathKeyRing, Query: holtapi.ParamComplete + "=true"}
		if err := c.api.Do(ctx, request, &c.Ring); err != nil {
			return fmt.Errorf("get the cluster's key ring: %w", err)
		}
	}
	return c.dir.openKeys(ctx, c.Ring)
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

// Save copies the blobs that the directory lacks, and creates the directory if necessary. It deletes nothing, not even the
// unencrypted copy of a blob, because an unencrypted backup may rely on that. On error, the Result still counts the blobs
// that were copied.
func (c *Client) Save(ctx context.Context) (Result, error) {
	prepare := sync.OnceValues(func() (encryption.Ring, error) { return c.prepareSave(ctx) })
	return c.forEach(ctx, func(path string, b images.Blob) (bool, error) {
		dataKey, err := prepare()
		if err != nil {
			return false, err
		}
		hasRightForm := func(f blobFile) bool { return (f.dataKey == "") == c.Plain }
		if slices.ContainsFunc(c.dir.usable(b), hasRightForm) {
			return false, nil
		}
		store := func(content io.Reader) error {
			_, err := c.dir.put(ctx, b, c.progress.Reader(labelOf(b.Digest), content, b.Size), dataKey, spoolToTempDir)
			return err
		}
		err = c.api.Download(ctx, client.Download{Path: path + b.Digest, Receive: store})
		return err == nil, err
	})
}

// StoreSealedKeys copies the sealed keys of a backup into the directory, so that the recovery key opens the images without that file.
func (c *Client) StoreSealedKeys(ctx context.Context, header backup.Header) error {
	return backup.StoreSealedKey(ctx, c.dir.Location, header.RecoveryKey, header.Key, []byte(header.SealedKeys))
}

// prepareSave returns the data key for new files, which is the zero Ring for unencrypted ones.
func (c *Client) prepareSave(ctx context.Context) (dataKey encryption.Ring, err error) {
	if c.dir.IsDirectory() {
		if err := os.MkdirAll(c.dir.Address(""), 0o700); err != nil {
			return dataKey, err
		}
	}
	if c.Plain {
		return dataKey, nil
	}
	if err := c.openKeys(ctx); err != nil {
		return dataKey, err
	}
	if err := c.dir.wrapKeys(ctx, c.Ring); err != nil {
		return dataKey, err
	}
	return c.dir.writingKey(ctx, c.Ring)
}

// Restore uploads the blobs that the cluster lacks. It also looks in the directory's subdirectories, so it can read the
// directory images of a server, which has one for each namespace. On error, the Result still counts the blobs that were
// copied.
func (c *Client) Restore(ctx context.Context) (Result, error) {
	if len(c.dir.wrappings()) > 0 {
		if err := c.openKeys(ctx); err != nil {
			return Result{}, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.dir.files)) {
		_, base, _ := strings.Cut(name, "/")
		if digest, ok := images.DigestOf(base); ok {
			c.dir.add(blobFile{name: name, digest: digest, size: c.dir.files[name].Size})
		}
	}
	return c.forEach(ctx, func(path string, b images.Blob) (bool, error) {
		// Only a 404 leads to an upload. Success means that the cluster has the blob, and any other error fails the image.
		if err := c.api.Do(ctx, client.Request{Method: http.MethodHead, Path: path + b.Digest}, nil); !apierrors.IsNotFound(err) {
			return false, err
		}
		err := c.dir.tryCopies(b.Digest, func(f blobFile) error { return c.upload(ctx, path, b, f) })
		if errors.Is(err, errNotStored) {
			err = fmt.Errorf("%w: pass the directory that the images were saved to, or the "+
				"directory images in a server's data directory, or push the image again", err)
			return false, errors.Join(err, c.listErr) // an unreadable subdirectory only matters now
		}
		return err == nil, err
	})
}

// upload sends a file to the repository whose blobs are at path. The server checks the content against the digest.
func (c *Client) upload(ctx context.Context, path string, b images.Blob, f blobFile) error {
	open := func() (io.ReadCloser, error) {
		content, err := c.dir.open(ctx, f)
		if err != nil {
			return nil, err
		}
		return readCloser{c.progress.Reader(labelOf(b.Digest), content, b.Size), content}, nil
	}
	return c.api.Do(ctx, client.Request{Method: http.MethodPost, Path: path + "uploads/", Query: "digest=" + b.Digest,
		Body: open, ContentType: "application/octet-stream", Idempotent: true}, nil)
}

// labelOf returns a blob's name in a progress bar.
func labelOf(digest string) string { return fmt.Sprintf("%.19s", images.FileName(digest)) }

func joinFirst(failures []error) error {
	return errors.Join(failures[:min(len(failures), maxListedFailures)]...)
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
		return r, fmt.Errorf("%d of %d images were not copied:\n%w", n, r.Manifests, joinFirst(failures))
	}
	return r, nil
}
