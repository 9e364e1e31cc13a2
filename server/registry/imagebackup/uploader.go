package imagebackup

import (
	"cmp"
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
	// pause is the least time between two rounds, unless the interval is shorter.
	pause = time.Minute
)

// Uploader keeps the blobs for the scheduled backups of all servers in one folder of S3.
type Uploader struct {
	replica *replica.Replica
	bucket  bucket
	// A blob stays for keep intervals after its last use, which is as long as the backups that name it.
	interval time.Duration
	keep     int
	failure  atomic.Value // a string
}

// NewUploader makes an uploader for the folder at address.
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
	for again := true; again; again = sleep.For(ctx, min(pause, u.interval)) {
		v := u.replica.Store.View()
		began := time.Now().Truncate(u.interval)
		if err := u.sync(ctx, v, began.UTC().Format(listLayout)); err != nil && ctx.Err() == nil {
			u.replica.Log.Error("the images in S3 are not up to date; it is tried again", "error", err)
			u.failure.Store(err.Error())
			continue
		}
		u.failure.Store("")
		waiting, cancel := context.WithDeadline(ctx, began.Add(u.interval))
		_ = u.replica.Store.WaitChange(waiting, v.Revision(), images.ManifestStore) // the next interval begins a round too
		cancel()
	}
}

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
	if err := u.bucket.Put(ctx, u.bucket.prefix+list, strings.NewReader(strings.Join(sets.List(used), "\n")+"\n")); err != nil {
		return err
	}
	if err := u.upload(ctx, v, files); err != nil || listed {
		return err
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
	if len(text) == maxList {
		return fmt.Errorf("%s is too large for a list of blobs: delete it", u.bucket.Address(u.bucket.prefix+name))
	}
	into.Insert(strings.Fields(string(text))...)
	return err
}

// upload goes on after a blob that the servers have lost, or that S3 does not take.
func (u *Uploader) upload(ctx context.Context, v fsm.View, files map[string]int64) (lost error) {
	for space, m := range replica.Manifests(v) {
		for _, b := range m.Spec.Blobs {
			if size, ok := files[images.FileName(b.Digest)]; ok && size == b.Size {
				continue
			}
			if b.Size > s3.MaxObject {
				lost = fmt.Errorf("%s in namespace %s has a layer above %d GiB: split the layer", m.Name, m.Namespace, s3.MaxObject>>30)
				continue
			}
			content, err := u.replica.Open(ctx, space, b)
			if err != nil {
				lost = cmp.Or(lost, err)
				continue
			}
			if err := cmp.Or(u.bucket.put(ctx, b, content), content.Close()); err != nil {
				return err
			}
			files[images.FileName(b.Digest)] = b.Size
		}
	}
	return lost
}

// prune keeps the newest earlier lists and their blobs. It counts lists instead of hours, so an outage deletes nothing.
func (u *Uploader) prune(ctx context.Context, files map[string]int64, used sets.Set[string]) (err error) {
	lists := 0
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(files))) { // the lists come before the blobs
		digest, isBlob := images.DigestOf(name)
		_, notList := time.Parse(listLayout, name)
		switch {
		case notList == nil && lists <= u.keep:
			lists++
			err = u.readList(ctx, name, used)
		case notList == nil, isBlob && !used.Has(digest):
			err = u.bucket.Delete(ctx, u.bucket.prefix+name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
