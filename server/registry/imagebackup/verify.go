package imagebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
)

const (
	// verifiedName is the file with the time of the last complete verification.
	verifiedName = "verified"
	// verifyRetryDelay is long, because another attempt downloads everything again.
	verifyRetryDelay = time.Hour
)

// Verify reads back the given blobs, or all blobs of the directory if none are given. It decrypts them and checks their
// digests, and needs no cluster. A blob passes if one of its copies is intact. A failed blob does not stop the others, so
// even with an error, intact and size count the blobs that have passed.
func Verify(ctx context.Context, dir location.Location, ring encryption.Ring, blobs []images.Blob,
	progress backup.Progress) (intact int, size int64, err error) {
	d, err := openDirectory(ctx, dir, ring)
	if err != nil {
		return 0, 0, err
	}
	sizes := map[string]int64{}
	for _, b := range blobs {
		sizes[b.Digest] = b.Size
	}
	if len(blobs) == 0 {
		for _, f := range d.blobFiles() {
			sizes[f.digest] = max(sizes[f.digest], f.size)
		}
	}
	var failures []error
	for _, digest := range slices.Sorted(maps.Keys(sizes)) {
		err := d.tryCopies(digest, func(f blobFile) error {
			content, err := d.open(ctx, f)
			if err != nil {
				return err
			}
			defer content.Close()
			_, err = io.Copy(io.Discard, progress.Reader(labelOf(digest), contextReader{ctx, content}, f.size))
			return err
		})
		if ctx.Err() != nil {
			return intact, size, ctx.Err()
		}
		if err != nil {
			failures = append(failures, err)
			continue
		}
		intact++
		size += sizes[digest]
	}
	if len(failures) > 0 {
		return intact, size, fmt.Errorf("%d of %d image files in %s cannot be read back:\n%w", len(failures), len(sizes), dir, joinFirst(failures))
	}
	return intact, size, nil
}

// verifyRegularly reads the directory back every VerifyInterval, until ctx ends.
func (u *Uploader) verifyRegularly(ctx context.Context) {
	for u.VerifyInterval > 0 && ctx.Err() == nil {
		wait, err := u.untilVerification(ctx)
		switch {
		case err != nil:
			wait = u.roundInterval() // the upload reports a location that is down
		case wait <= 0:
			err = u.verify(ctx)
			u.recordResult(ctx, &u.verifyFailure, "could not read the backed-up images back; retrying", err)
			if err != nil {
				wait = min(verifyRetryDelay, u.VerifyInterval)
			}
		}
		sleep.For(ctx, wait)
	}
}

// untilVerification returns the time until the next verification. One is due at once if the record of the last one is
// missing or damaged, or if the clock has been set back.
func (u *Uploader) untilVerification(ctx context.Context) (time.Duration, error) {
	text, err := u.Dir.Read(ctx, verifiedName, 100)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	last, _ := time.Parse(time.RFC3339Nano, strings.TrimSpace(string(text))) // the zero time is long ago
	if time.Until(last) > time.Minute {
		return 0, nil
	}
	return time.Until(last.Add(u.VerifyInterval)), nil
}

// verify marks the files that it cannot read back, and uploads those again that the cluster still has.
func (u *Uploader) verify(ctx context.Context) error {
	d, err := u.openAndWrap(ctx)
	if err != nil {
		return err
	}
	var unreadable error
	for _, f := range d.blobFiles() {
		if !d.canOpen(f) {
			continue
		}
		err := d.readBack(ctx, f)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			err = d.clearMarker(ctx, f)
		case errors.Is(err, fs.ErrNotExist): // it was pruned or replaced meanwhile
			err = nil
		case errors.Is(err, errDamaged), errors.Is(err, syscall.EIO):
			u.Replica.Log.Error("a backed-up image file is damaged", "file", d.Address(f.name), "error", err)
			err = d.markDamaged(ctx, f)
		}
		if err != nil && unreadable == nil {
			unreadable = fmt.Errorf("%s: %w", f.name, err)
		}
	}
	if err := u.SyncNow(ctx); err != nil {
		// The markers stay, so a later round replaces the files.
		u.recordResult(ctx, &u.uploadFailure, "could not update the backed-up images; retrying", err)
	}
	if unreadable != nil {
		return unreadable
	}
	return u.Dir.Write(ctx, verifiedName, []byte(time.Now().UTC().Format(time.RFC3339Nano)+"\n"))
}
