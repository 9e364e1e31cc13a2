package imagebackup

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// Store returns once the location has the blobs of a recovery point, which it reads from the namespace with the UID space.
// They stay for Keep intervals even if the catalog does not list the point yet. A nil Uploader does nothing.
func (u *Uploader) Store(ctx context.Context, space string, list []images.Blob) error {
	if u == nil || len(list) == 0 {
		return nil
	}
	if err := u.changingBlobs.Acquire(ctx, 1); err != nil {
		return err
	}
	defer u.changingBlobs.Release(1)
	d, err := u.openAndWrap(ctx)
	if err != nil {
		return err
	}
	if _, err := d.extendList(ctx, u.currentList(), u.Replica.Store.View(), list...); err != nil {
		return err
	}
	for _, b := range list {
		if len(d.usable(b)) > 0 {
			continue
		}
		if err := u.storeBlob(ctx, d, space, b); err != nil {
			return fmt.Errorf("copy %s of a pushed image: %w", b.Digest, err)
		}
	}
	return nil
}

func (u *Uploader) storeBlob(ctx context.Context, d *directory, space string, b images.Blob) error {
	content, err := u.Replica.Open(ctx, space, b)
	if err != nil {
		return err
	}
	defer content.Close()
	_, err = u.put(ctx, d, b, content)
	return err
}

// addRetained adds the blobs of the recovery points to used. It reads the catalog only if some blob would be deleted otherwise.
func (u *Uploader) addRetained(ctx context.Context, d *directory, used sets.Set[string]) error {
	isUnused := func(f blobFile) bool { return !used.Has(f.digest) }
	if u.Retained == nil || !slices.ContainsFunc(d.blobFiles(), isUnused) {
		return nil
	}
	retained, err := u.Retained(ctx)
	if err != nil {
		return fmt.Errorf("find the images that recovery points need, before deleting any: %w", err)
	}
	for _, b := range retained {
		used.Insert(b.Digest)
	}
	return nil
}

// Reader returns a function that passes a blob from the location to use. It calls use again if it fails and there is another
// copy. The directory is listed at the first call. A nil Uploader returns nil.
func (u *Uploader) Reader(ctx context.Context) func(b images.Blob, use func(io.Reader) error) error {
	if u == nil {
		return nil
	}
	open := sync.OnceValues(func() (*directory, error) { return openDirectory(ctx, u.Dir, u.Ring()) })
	return func(b images.Blob, use func(io.Reader) error) error {
		d, err := open()
		if err != nil {
			return err
		}
		return d.tryCopies(b.Digest, func(f blobFile) error {
			content, err := d.open(ctx, f)
			if err != nil {
				return err
			}
			defer content.Close()
			return use(contextReader{ctx, content})
		})
	}
}
