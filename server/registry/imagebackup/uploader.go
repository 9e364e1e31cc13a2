package imagebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

// minRoundInterval is the shortest time between two rounds, unless the interval is shorter.
const minRoundInterval = time.Minute

// Config describes an Uploader.
type Config struct {
	Replica *replica.Replica
	Dir     location.Location
	// Ring returns this server's current key ring.
	Ring func() encryption.Ring
	// A blob stays for Keep intervals after its last use, which is as long as the backups that name it.
	Interval time.Duration
	Keep     int
	// VerifyInterval is how often all files are read back. Zero turns that off.
	VerifyInterval time.Duration
}

// Uploader keeps the blobs for the scheduled backups of all servers in one directory, and restores the blobs that the cluster
// has lost from there.
type Uploader struct {
	Config
	// Retained, unless nil, returns the blobs that recovery points need. No blob is deleted while it fails. Set it before Run.
	Retained func(context.Context) ([]images.Blob, error)

	restorer *restorer
	// changingBlobs is held during an upload and while pruning, which could otherwise delete a file that the upload has
	// just found. changingKeys is held while a data key is created or released, so that ReleaseKey overlooks none.
	changingBlobs, changingKeys *semaphore.Weighted
	// These strings say why the last attempt at each task failed.
	uploadFailure, keysFailure, verifyFailure atomic.Value
	// damaged counts the blobs that the last round has found no intact copy of.
	damaged atomic.Int64
}

// NewUploader creates an Uploader. It does not access the directory.
func NewUploader(cfg Config) *Uploader {
	return &Uploader{Config: cfg, restorer: newRestorer(cfg), changingBlobs: semaphore.NewWeighted(1), changingKeys: semaphore.NewWeighted(1)}
}

// Status describes the work of an Uploader.
type Status struct {
	// Dir is the address of the directory.
	Dir string
	// Failure says why the directory is not up to date, and VerifyFailure why it could not be read back.
	Failure, VerifyFailure string
	// Damaged counts the blobs that are damaged in the directory, and that could not be uploaded again.
	Damaged int64
	// RestoredBytes counts what the leader has, out of the TotalBytes of all images, during and after a restore.
	RestoredBytes, TotalBytes int64
	// RestoreFailure says why the last attempt at a restore was interrupted.
	RestoreFailure string
}

// Status returns the zero Status for a nil Uploader.
func (u *Uploader) Status() Status {
	if u == nil {
		return Status{}
	}
	status := Status{Dir: u.Dir.String(), Failure: textOf(&u.uploadFailure), VerifyFailure: textOf(&u.verifyFailure), Damaged: u.damaged.Load(),
		RestoredBytes: u.restorer.done.Load(), TotalBytes: u.restorer.total.Load(), RestoreFailure: textOf(&u.restorer.failure)}
	if status.Failure == "" {
		status.Failure = textOf(&u.keysFailure)
	}
	return status
}

func textOf(v *atomic.Value) string {
	text, _ := v.Load().(string)
	return text
}

// recordResult logs a failure, and keeps it for holt status. An error during shutdown is not reported.
func (c Config) recordResult(ctx context.Context, failure *atomic.Value, message string, err error) {
	if err == nil || ctx.Err() != nil {
		failure.Store("")
		return
	}
	c.Replica.Log.Error(message, "location", c.Dir.String(), "error", err)
	failure.Store(err.Error())
}

func (u *Uploader) roundInterval() time.Duration { return min(minRoundInterval, u.Interval) }

// Run works until ctx ends. Only the leader runs it. A nil Uploader does nothing.
func (u *Uploader) Run(ctx context.Context) {
	if u == nil {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { u.restorer.run(ctx) })
	wg.Go(func() { u.followKeys(ctx) })
	startVerifying := sync.OnceFunc(func() { wg.Go(func() { u.verifyRegularly(ctx) }) })
	var pruned time.Time // the start of the last interval in which a round has pruned
	for ctx.Err() == nil {
		revision := u.Replica.Store.View().Revision()
		interval := time.Now().Truncate(u.Interval)
		err := u.round(ctx, !interval.Equal(pruned))
		u.recordResult(ctx, &u.uploadFailure, "could not update the backed-up images; retrying", err)
		startVerifying()
		if err == nil {
			pruned = interval
			waiting, cancel := context.WithDeadline(ctx, interval.Add(u.Interval))
			_ = u.Replica.Store.WaitChange(waiting, revision, images.ManifestStore) // reaching the deadline is not a failure
			cancel()
		}
		sleep.For(ctx, u.roundInterval())
	}
	wg.Wait()
	for _, failure := range []*atomic.Value{&u.uploadFailure, &u.keysFailure, &u.verifyFailure} {
		failure.Store("")
	}
	u.damaged.Store(0)
}

// round brings the directory up to date. It encrypts the unencrypted files even if the upload fails, because an image that
// the cluster has lost can make that fail for a long time.
func (u *Uploader) round(ctx context.Context, prune bool) error {
	d, err := u.sync(ctx, prune)
	if d == nil {
		return err
	}
	encryptErr := u.encryptOldFiles(ctx, d)
	if err != nil {
		return err
	}
	return encryptErr
}

// SyncNow returns once all images that were pushed before the call are in the location. A nil Uploader does nothing.
func (u *Uploader) SyncNow(ctx context.Context) error {
	if u == nil {
		return nil
	}
	if _, err := u.sync(ctx, false); err != nil {
		return fmt.Errorf("copy the pushed images to %s: %w", u.Dir, err)
	}
	return nil
}

// sync writes the interval's list of blobs, uploads the missing blobs, and prunes if it is asked to. It stops at the first step
// that fails, so nothing is pruned after a failed upload. It returns the directory if it got as far as the upload.
func (u *Uploader) sync(ctx context.Context, prune bool) (*directory, error) {
	if err := u.changingBlobs.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer u.changingBlobs.Release(1)
	if err := u.Replica.Linearize(ctx); err != nil {
		return nil, err
	}
	v := u.Replica.Store.View()
	d, err := u.openAndWrap(ctx)
	if err != nil {
		return nil, err
	}
	list := u.currentList()
	used, err := d.extendList(ctx, list, v)
	if err != nil {
		return nil, err
	}
	err = u.upload(ctx, d, v)
	if err == nil && prune {
		err = u.prune(ctx, d, list, used)
	}
	u.damaged.Store(d.countDamaged())
	return d, err
}

// upload copies the blobs that the directory has no usable copy of. If the problem lies with one blob, it goes on with the
// others, and returns the first such error at the end. Any other failure stops it at once.
func (u *Uploader) upload(ctx context.Context, d *directory, v fsm.View) (skipped error) {
	for space, m := range replica.Manifests(v) {
		for _, b := range m.Spec.Blobs {
			if len(d.usable(b)) > 0 {
				continue
			}
			content, err := u.Replica.Open(ctx, space, b)
			if err == nil {
				_, err = u.put(ctx, d, b, content)
				_ = content.Close() // put has returned any error of reading
				if err != nil && !concernsOneBlob(err) {
					return err
				}
			}
			if err != nil && skipped == nil {
				skipped = fmt.Errorf("%s in namespace %s: %w", m.Name, m.Namespace, err)
			}
		}
	}
	return skipped
}

func concernsOneBlob(err error) bool {
	causes := []error{errDamaged, blobs.ErrDigest, blobs.ErrNoRoom}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// put stores a blob, encrypted.
func (u *Uploader) put(ctx context.Context, d *directory, b images.Blob, content io.Reader) (blobFile, error) {
	dataKey, err := u.writingKey(ctx, d)
	if err != nil {
		return blobFile{}, err
	}
	return d.put(ctx, b, content, dataKey, u.spool)
}

// spool keeps its temporary file among the server's unfinished blobs, so that the disk's reserve stays free.
func (u *Uploader) spool(content io.Reader, size int64, use func(*io.SectionReader) error) error {
	w, err := u.Replica.Create(blobs.Owner{Temporary: true})
	if err == nil {
		defer w.Close()
		err = w.Append(content, size)
	}
	if err != nil {
		return fmt.Errorf("write an encrypted copy of %d MiB for the upload: %w", size>>20, err)
	}
	return use(w.Content())
}

// encryptOldFiles replaces the unencrypted files. It does not hold changingBlobs, because it may take hours, and each blob has
// a copy all the time.
func (u *Uploader) encryptOldFiles(ctx context.Context, d *directory) (skipped error) {
	if u.Ring().Primary() == "" {
		return nil
	}
	for _, plain := range d.blobFiles() {
		if plain.dataKey != "" {
			continue
		}
		err := u.encryptFile(ctx, d, plain)
		if err == nil {
			continue
		}
		err = fmt.Errorf("encrypt %s: %w", plain.name, err)
		if !concernsOneBlob(err) {
			return err
		}
		if skipped == nil {
			skipped = err
		}
	}
	return skipped
}

// encryptFile deletes an unencrypted file once it has read an encrypted copy back. It keeps a damaged file that has no such
// copy, and marks it.
func (u *Uploader) encryptFile(ctx context.Context, d *directory, plain blobFile) error {
	isIntact := func(f blobFile) bool { return f.dataKey != "" && d.canOpen(f) && d.readBack(ctx, f) == nil }
	if slices.ContainsFunc(d.blobs[plain.digest], isIntact) {
		return d.remove(ctx, plain)
	}
	if d.isMarkedDamaged(plain) {
		return nil
	}
	content, err := d.open(ctx, plain)
	if err != nil {
		return err
	}
	defer content.Close()
	encrypted, err := u.put(ctx, d, plain.blob(), content)
	if errors.Is(err, errDamaged) {
		return errors.Join(err, d.markDamaged(ctx, plain))
	}
	if err != nil {
		return err
	}
	if err := d.readBack(ctx, encrypted); err != nil {
		return err
	}
	return d.remove(ctx, plain)
}
