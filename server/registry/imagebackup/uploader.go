package imagebackup

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/registry/replica"
)

const (
	listLayout = "used-20060102T150405Z"
	maxList    = 64 << 20
	// minRoundInterval is the shortest time between two rounds, unless the interval is shorter.
	minRoundInterval = time.Minute
)

// Uploader keeps the blobs for the scheduled backups of all servers in one directory of S3.
type Uploader struct {
	replica *replica.Replica
	bucket  bucket
	// A blob stays for keep intervals after its last use, which is as long as the backups that name it.
	interval time.Duration
	keep     int
	failure  atomic.Value // a string
}

// NewUploader creates an uploader for the directory at address.
func NewUploader(r *replica.Replica, store s3.Config, address string, interval time.Duration, keep int) (*Uploader, error) {
	b, err := openBucket(store, address)
	return &Uploader{replica: r, bucket: b, interval: interval, keep: keep}, err
}

// Failure says why the last round failed. It is empty after a success, and for a nil Uploader.
func (u *Uploader) Failure() (text string) {
	if u != nil {
		text, _ = u.failure.Load().(string)
	}
	return text
}

// Run works until ctx ends. Only the leader runs it. A nil Uploader does nothing.
func (u *Uploader) Run(ctx context.Context) {
	if u == nil {
		return
	}
	defer u.failure.Store("")
	for {
		u.round(ctx)
		if !sleep.For(ctx, min(minRoundInterval, u.interval)) {
			return
		}
	}
}

// SyncNow returns once all images that were pushed before the call are in the location. A nil Uploader does nothing.
func (u *Uploader) SyncNow(ctx context.Context) error {
	if u == nil {
		return nil
	}
	if err := u.replica.Linearize(ctx); err != nil {
		return err
	}
	return u.sync(ctx, u.replica.Store.View(), time.Now().Truncate(u.interval).UTC().Format(listLayout))
}

// round brings S3 up to date. If that succeeds, it waits until the manifests change or the next interval begins.
func (u *Uploader) round(ctx context.Context) {
	v := u.replica.Store.View()
	began := time.Now().Truncate(u.interval)
	// A failure is kept for holt status, and the caller starts another round. An error during shutdown is not reported.
	err := u.sync(ctx, v, began.UTC().Format(listLayout))
	if err != nil && ctx.Err() == nil {
		u.replica.Log.Error("could not update the images in S3; retrying", "error", err)
		u.failure.Store(err.Error())
		return
	}
	u.failure.Store("")

	waiting, cancel := context.WithDeadline(ctx, began.Add(u.interval))
	defer cancel()
	_ = u.replica.Store.WaitChange(waiting, v.Revision(), images.ManifestStore) // reaching the deadline is not a failure
}

// sync writes the interval's list of blobs, uploads the missing blobs, and prunes. It stops at the first step that fails,
// so nothing is pruned after a failed upload.
func (u *Uploader) sync(ctx context.Context, v fsm.View, list string) error {
	files, err := u.bucket.sizes(ctx)
	if err != nil {
		return err
	}
	used := sets.New[string]()
	_, listed := files[list]
	if listed {
		if err := u.readList(ctx, list, used); err != nil {
			return err
		}
	}
	for k := range replica.Needed(v) {
		used.Insert(k.Digest)
	}
	content := strings.Join(sets.List(used), "\n") + "\n"
	if err := u.bucket.Put(ctx, u.bucket.prefix+list, strings.NewReader(content)); err != nil {
		return err
	}
	if err := u.upload(ctx, v, files); err != nil {
		return err
	}
	if listed {
		return nil // only the first round of an interval prunes
	}
	return u.prune(ctx, files, used)
}

func (u *Uploader) readList(ctx context.Context, name string, into sets.Set[string]) error {
	content, err := u.bucket.get(ctx, name)
	if err != nil {
		return err
	}
	defer content.Close()
	text, err := io.ReadAll(io.LimitReader(content, maxList))
	if err != nil {
		return fmt.Errorf("read %s: %w", u.bucket.Address(u.bucket.prefix+name), err)
	}
	if len(text) == maxList {
		return fmt.Errorf("%s is too large to be a list of blobs: delete that file", u.bucket.Address(u.bucket.prefix+name))
	}
	into.Insert(strings.Fields(string(text))...)
	return nil
}

// upload copies the blobs that S3 lacks. It skips a blob that is too large for S3 or that cannot be opened for any reason,
// and returns one of those errors at the end. A failure to upload or close a blob stops it at once.
func (u *Uploader) upload(ctx context.Context, v fsm.View, files map[string]int64) (lost error) {
	for space, m := range replica.Manifests(v) {
		for _, b := range m.Spec.Blobs {
			if size, ok := files[images.FileName(b.Digest)]; ok && size == b.Size {
				continue
			}
			if b.Size > s3.MaxObject {
				lost = fmt.Errorf("%s in namespace %s has a layer larger than %d GiB: split the layer", m.Name, m.Namespace, s3.MaxObject>>30)
				continue
			}
			content, err := u.replica.Open(ctx, space, b)
			if err != nil {
				if lost == nil {
					lost = err
				}
				continue
			}
			putErr := u.bucket.put(ctx, b, content)
			closeErr := content.Close() // also after a failed upload, so that the file does not leak
			if putErr != nil {
				return putErr
			}
			if closeErr != nil {
				return closeErr
			}
			files[images.FileName(b.Digest)] = b.Size
		}
	}
	return lost
}

// prune keeps the newest earlier lists and their blobs. It counts lists instead of hours, so an outage deletes nothing. It
// stops at the first failure, so an unreadable list never causes its blobs to be deleted.
func (u *Uploader) prune(ctx context.Context, files map[string]int64, used sets.Set[string]) (err error) {
	lists := 0
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(files))) { // the lists come before the blobs
		digest, isBlob := images.DigestOf(name)
		_, parseErr := time.Parse(listLayout, name)
		isList := parseErr == nil
		switch {
		case isList && lists <= u.keep:
			lists++
			err = u.readList(ctx, name, used)
		case isList, isBlob && !used.Has(digest):
			err = u.bucket.Delete(ctx, u.bucket.prefix+name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
