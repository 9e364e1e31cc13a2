package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/backup/s3"
)

// Uploader copies the files of a Schedule to an S3 store, and removes the oldest there. The schedule never waits for it.
type Uploader struct {
	bucket *s3.Bucket
	// clusterDir holds the directories of all servers, and dir is this server's. Both end with a slash.
	clusterDir, dir string
	keep            int
	written         chan struct{}

	mu     sync.Mutex
	status Status // guarded by mu
}

// NewUploader creates an uploader that keeps keep files in prefix/CLUSTER/SERVER/. It touches no other directory, so
// clusters can share a prefix, and a server with a wrong clock cannot remove another server's files.
func NewUploader(bucket *s3.Bucket, prefix string, here Header, keep int) *Uploader {
	clusterDir := path.Join("/", prefix, fmt.Sprintf("%.16s", here.Cluster))[1:] + "/"
	dir := path.Join(clusterDir, here.Server) + "/"
	return &Uploader{
		bucket:     bucket,
		clusterDir: clusterDir,
		dir:        dir,
		keep:       keep,
		written:    make(chan struct{}, 1),
		status:     Status{Dir: bucket.Address(dir)},
	}
}

func (u *Uploader) wake() {
	select {
	case u.written <- struct{}{}:
	default:
	}
}

// run syncs after each scheduled snapshot until ctx is canceled. A failed sync is logged, shown in the status, and retried
// after retryDelay.
func (u *Uploader) run(ctx context.Context, s *Schedule) {
	for {
		err := u.sync(ctx, s)
		if ctx.Err() != nil {
			return
		}
		var retry <-chan time.Time
		failure := ""
		if err != nil {
			s.Log.Error("could not update the backups in S3; retrying", "error", err)
			retry = time.After(retryDelay)
			failure = err.Error()
		}
		u.mu.Lock()
		u.status.Error = failure
		u.mu.Unlock()
		select {
		case <-u.written:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// sync uploads the files that the store lacks, the newest first. It removes old files only after all uploads.
// A damaged file is reported and left out.
func (u *Uploader) sync(ctx context.Context, s *Schedule) error {
	stored, err := u.names(ctx)
	if err != nil {
		return err
	}
	local, err := s.names()
	if err != nil {
		return err
	}
	var current []string // the local files that the store has
	var damaged error
	skipped := surplus(local, u.keep, s.Interval, nil)
	for _, name := range slices.Backward(local) {
		if slices.Contains(skipped, name) {
			continue
		}
		if !slices.Contains(stored, name) {
			file := filepath.Join(s.Dir, name)
			// A damaged file is skipped, and its error is returned after the rest of the work. A missing file is handled
			// below, like one that disappears during the upload.
			err := check(file, encryption.Ring{}, nil)
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				damaged = fmt.Errorf("%w: move that file out of the directory, and check the disk", err)
				continue
			}
			if err == nil {
				err = upload(ctx, u.bucket, u.dir+name, file, nil)
			}
			if err != nil {
				if _, statErr := os.Stat(file); errors.Is(statErr, os.ErrNotExist) {
					return nil // the schedule has replaced the file with a newer one, and will wake the uploader again
				}
				return err
			}
		}
		current = append(current, name)
		if len(current) == 1 {
			u.noteNewest(s.entry(name))
		}
	}

	all := slices.Concat(stored, current)
	sortByAge(all)
	for _, name := range surplus(slices.Compact(all), u.keep, s.Interval, current) {
		if err := u.bucket.Delete(ctx, u.dir+name); err != nil {
			return err
		}
	}
	return damaged
}

// names returns the scheduled files in the directory, the oldest first.
func (u *Uploader) names(ctx context.Context) (names []string, err error) {
	objects, err := u.bucket.List(ctx, u.dir)
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		name, inside := strings.CutPrefix(o.Key, u.dir)
		if _, scheduled := timeOf(name); inside && scheduled {
			names = append(names, name)
		}
	}
	sortByAge(names)
	return slices.Compact(names), nil
}

func (u *Uploader) noteNewest(file Entry) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.status.Newest, _ = timeOf(file.Name)
	u.status.Key = file.Key
}

func (u *Uploader) report() *Status {
	u.mu.Lock()
	defer u.mu.Unlock()
	return new(u.status)
}

func upload(ctx context.Context, bucket *s3.Bucket, key, file string, progress Progress) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	if progress == nil {
		return bucket.Put(ctx, key, f)
	}
	size := sizeOf(f) // zero if Stat fails, which only affects the progress display
	return bucket.Put(ctx, key, progressReaderAt{f, func(done int64) { progress("uploading", done, size) }})
}
