package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/backup/location"
)

// Uploader copies the files of a Schedule to a location, and removes the oldest there. The schedule never waits for it.
type Uploader struct {
	// cluster holds the directories of all servers, and dir is this server's.
	cluster, dir location.Location
	keep         int
	written      chan struct{}

	mu     sync.Mutex
	status Status // guarded by mu
	// requests wait for the next sync. Guarded by mu.
	requests []*saveRequest
}

// NewUploader creates an uploader that keeps keep files in root/CLUSTER/SERVER/. It touches no other directory, so
// clusters can share a location, and a server with a wrong clock cannot remove another server's files.
func NewUploader(root location.Location, here Header, keep int) *Uploader {
	cluster := root.Cluster(here.Cluster)
	dir := cluster.Sub(here.Server)
	return &Uploader{
		cluster: cluster,
		dir:     dir,
		keep:    keep,
		written: make(chan struct{}, 1),
		status:  Status{Dir: dir.Address("")},
	}
}

// StoreSealedKey stores a key that is sealed to a recovery key in the cluster's directory.
func (u *Uploader) StoreSealedKey(ctx context.Context, recoveryKey, key string, sealed []byte) error {
	return StoreSealedKey(ctx, u.cluster, recoveryKey, key, sealed)
}

// enqueue makes the next sync answer the request.
func (u *Uploader) enqueue(request *saveRequest) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.requests = append(u.requests, request)
}

func (u *Uploader) takeRequests() []*saveRequest {
	u.mu.Lock()
	defer u.mu.Unlock()
	requests := u.requests
	u.requests = nil
	return requests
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
		err := u.syncAndAnswer(ctx, s)
		if ctx.Err() != nil {
			return
		}
		var retry <-chan time.Time
		failure := ""
		if err != nil {
			s.Log.Error("could not update the copies of the scheduled backups; retrying", "location", u.dir.String(), "error", err)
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

// syncAndAnswer runs one sync. It answers each waiting request as soon as its file or a newer one is in the location, so a
// problem with an older file does not fail the request.
func (u *Uploader) syncAndAnswer(ctx context.Context, s *Schedule) error {
	requests := u.takeRequests()
	err := u.sync(ctx, s, func(name string) {
		requests = slices.DeleteFunc(requests, func(request *saveRequest) bool {
			isCovered := request.name <= name && (name == request.name || name < firstFutureName())
			if isCovered {
				request.finish(nil)
			}
			return isCovered
		})
	})
	for _, request := range requests {
		switch {
		case errors.Is(err, errReplaced):
			u.enqueue(request)
		case err != nil:
			request.finish(fmt.Errorf("copy the backup to %s: %w", u.dir, err))
		default:
			request.finish(fmt.Errorf("the backup %s was removed before it was copied to %s: try again", request.name, u.dir))
		}
	}
	if errors.Is(err, errReplaced) {
		u.wake()
		return nil
	}
	return err
}

// errReplaced means that the schedule has replaced a file with a newer one during the upload.
var errReplaced = errors.New("the backup was replaced")

// sync uploads the files that the location lacks, the newest first, and calls isStored for each local file that the location
// then has. It removes old files only after all uploads. A damaged file is reported and left out.
func (u *Uploader) sync(ctx context.Context, s *Schedule, isStored func(name string)) error {
	stored, partial, err := u.names(ctx)
	if err != nil {
		return err
	}
	for _, name := range partial { // only this server writes here, so a crash has left them
		if err := u.dir.Delete(ctx, name); err != nil {
			return err
		}
	}
	local, err := s.names()
	if err != nil {
		return err
	}
	var current []string // the local files that the location has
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
				err = upload(ctx, u.dir, name, file, nil)
			}
			if err != nil {
				if _, statErr := os.Stat(file); errors.Is(statErr, os.ErrNotExist) {
					return errReplaced
				}
				return err
			}
		}
		current = append(current, name)
		if len(current) == 1 {
			u.noteNewest(s.entry(name))
		}
		isStored(name)
	}

	all := slices.Concat(stored, current)
	sortByAge(all)
	for _, name := range surplus(slices.Compact(all), u.keep, s.Interval, current) {
		if err := u.dir.Delete(ctx, name); err != nil {
			return err
		}
	}
	return damaged
}

// names returns the scheduled files in the directory, the oldest first, and the half-written ones.
func (u *Uploader) names(ctx context.Context) (names, partial []string, err error) {
	files, err := u.dir.List(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, file := range files {
		name, _, _ := strings.Cut(file.Key, datadir.HalfSuffix)
		_, scheduled := timeOf(name)
		switch {
		case scheduled && name == file.Key:
			names = append(names, name)
		case scheduled && location.IsPartial(file.Key):
			partial = append(partial, file.Key)
		}
	}
	sortByAge(names)
	return slices.Compact(names), partial, nil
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

// fileStore is a location or a bucket.
type fileStore interface {
	Put(ctx context.Context, name string, content *io.SectionReader) error
}

func upload(ctx context.Context, to fileStore, name, file string, progress Progress) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var content io.ReaderAt = f
	if progress != nil {
		content = progressReaderAt{f, func(done int64) { progress("uploading", done, info.Size()) }}
	}
	return to.Put(ctx, name, io.NewSectionReader(content, 0, info.Size()))
}
