package imagebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

const (
	restoreWorkers = 4
	// minRestoreInterval is the shortest time between two passes over the missing blobs.
	minRestoreInterval = time.Second
	// A blob that cannot be restored is tried again after lostRetryDelay, or after damagedRetryDelay if the attempt has
	// downloaded it.
	lostRetryDelay    = 30 * time.Second
	damagedRetryDelay = 30 * time.Minute
)

// restorer fetches the blobs that no server has from the directory. It keeps no record of its progress, because each pass
// compares the manifests with the leader's store. It is a replica.Restorer.
type restorer struct {
	Config
	wakeUp chan struct{}
	// done and total are bytes, and failure is a string. See Status.
	done, total atomic.Int64
	failure     atomic.Value

	mu sync.Mutex
	// queue has the blobs that the current pass has not begun. Guarded by mu.
	queue []missingBlob
	// lost has the blobs that cannot be restored. Guarded by mu.
	lost map[blobs.Key]lostBlob
}

type missingBlob struct {
	blobs.Key
	size int64
}

type lostBlob struct {
	cause   error
	retryAt time.Time
}

func newRestorer(cfg Config) *restorer {
	return &restorer{Config: cfg, wakeUp: make(chan struct{}, 1), lost: map[blobs.Key]lostBlob{}}
}

// WhyLost returns the reason why a blob of an image cannot be restored. It returns nil if the leader is restoring them all,
// or is about to. u must not be nil.
func (u *Uploader) WhyLost(image replica.Missing) error { return u.restorer.whyLost(image.Blobs...) }

func (r *restorer) whyLost(keys ...blobs.Key) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range keys {
		if lost, ok := r.lost[k]; ok {
			return lost.cause
		}
	}
	return nil
}

// Wake implements replica.Restorer.
func (r *restorer) Wake() {
	select {
	case r.wakeUp <- struct{}{}:
	default:
	}
}

// Hurry implements replica.Restorer.
func (r *restorer) Hurry(wanted blobs.Key, image map[blobs.Key]bool) bool {
	if r.whyLost(wanted) != nil {
		return false
	}
	r.Wake()
	r.mu.Lock()
	defer r.mu.Unlock()
	var first, rest []missingBlob
	for _, b := range r.queue {
		if image[b.Key] {
			first = append(first, b)
		} else {
			rest = append(rest, b)
		}
	}
	r.queue = append(first, rest...)
	return true
}

// run makes a pass at once, and then whenever the replica lacks a blob, until ctx ends.
func (r *restorer) run(ctx context.Context) {
	r.Replica.SetRestorer(r)
	defer r.Replica.SetRestorer(nil)
	for ctx.Err() == nil {
		err := r.pass(ctx)
		r.recordResult(ctx, &r.failure, "could not restore the pushed images; retrying", err)
		sleep.For(ctx, minRestoreInterval)
		select {
		case <-r.wakeUp:
		case <-ctx.Done():
		}
	}
}

// pass tries each missing blob once. It returns an error that may go away by itself, if there was one.
func (r *restorer) pass(ctx context.Context) error {
	r.plan()
	// Most passes only find blobs that another server has, so they never need the directory.
	open := sync.OnceValues(func() (*directory, error) { return openDirectory(ctx, r.Dir, r.Ring()) })
	var workers errgroup.Group
	for range restoreWorkers {
		workers.Go(func() (failure error) {
			for ctx.Err() == nil {
				b, ok := r.next()
				if !ok {
					break
				}
				if err := r.recordBlob(b, r.restore(ctx, b, open)); err != nil {
					failure = err
				}
			}
			return failure
		})
	}
	return workers.Wait()
}

// plan fills the queue, one image after the other, so that the first images can be pulled early.
func (r *restorer) plan() {
	var missing []missingBlob
	var total, done int64
	isMissing := map[blobs.Key]bool{}
	for space, m := range replica.Manifests(r.Replica.Store.View()) {
		for _, b := range m.Spec.Blobs {
			k := blobs.Key{Space: space, Digest: b.Digest}
			if _, seen := isMissing[k]; seen {
				continue
			}
			size, ok := r.Replica.Blobs.Stat(k)
			isMissing[k] = !ok || size != b.Size
			total += b.Size
			if isMissing[k] {
				missing = append(missing, missingBlob{k, b.Size})
			} else {
				done += b.Size
			}
		}
	}
	r.total.Store(total)
	r.done.Store(done)
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.lost, func(k blobs.Key, _ lostBlob) bool { return !isMissing[k] })
	r.queue = slices.DeleteFunc(missing, func(b missingBlob) bool { return time.Now().Before(r.lost[b.Key].retryAt) })
}

func (r *restorer) next() (missingBlob, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.queue) == 0 {
		return missingBlob{}, false
	}
	b := r.queue[0]
	r.queue = r.queue[1:]
	return b, true
}

// restore fetches a blob from the directory, unless another server has it.
func (r *restorer) restore(ctx context.Context, b missingBlob, open func() (*directory, error)) error {
	size, err := r.Replica.Size(ctx, b.Key)
	if err == nil && size == b.size {
		r.done.Add(size)
		return nil
	}
	d, err := open()
	if err != nil {
		return err
	}
	return d.tryCopies(b.Digest, func(f blobFile) error { return r.download(ctx, d, f, b) })
}

func (r *restorer) download(ctx context.Context, d *directory, f blobFile, b missingBlob) error {
	w, err := r.Replica.Create(blobs.Owner{Space: b.Space}) // no share applies to the files of an existing image
	if err != nil {
		return err
	}
	defer w.Close()
	content, err := d.open(ctx, f)
	if err != nil {
		return err
	}
	defer content.Close()
	counted := &countingReader{from: contextReader{ctx, content}, total: &r.done}
	err = w.Append(counted, b.size)
	if err == nil {
		err = w.Commit(b.Key)
	}
	if err != nil {
		r.done.Add(-counted.own)
	}
	return err
}

// recordBlob notes whether a blob is lost. It returns err if the next pass should try again.
func (r *restorer) recordBlob(b missingBlob, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	retryDelay := lostRetryDelay
	switch {
	case err == nil:
		delete(r.lost, b.Key)
		return nil
	case errors.Is(err, errDamaged):
		retryDelay = damagedRetryDelay
	case errors.Is(err, errNotStored), errors.Is(err, errNoKey), errors.Is(err, blobs.ErrNoRoom):
	default:
		return err
	}
	r.lost[b.Key] = lostBlob{cause: fmt.Errorf("it cannot be restored from %s: %w", r.Dir, err), retryAt: time.Now().Add(retryDelay)}
	return nil
}

// countingReader adds the bytes that it reads to a shared total.
type countingReader struct {
	from  io.Reader
	total *atomic.Int64
	own   int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	c.own += int64(n)
	c.total.Add(int64(n))
	return n, err
}
