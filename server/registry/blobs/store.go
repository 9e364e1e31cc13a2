package blobs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/holt-project/holt/internal/contract/cluster/limits"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

const (
	// Lease is how long a push may rely on a blob that no manifest names yet.
	Lease = 15 * time.Minute
	// fileCost is charged for each file on top of its size, so that the quota also bounds inodes and memory.
	fileCost = 64 << 10
	uploads  = "uploads"
)

// ErrNoRoom means that a write would exceed the quota or eat into the reserve. Do not reword it: servers of all versions
// strip this text from each other's responses (see package replica).
var ErrNoRoom = errors.New("no room for images")

// Key names a blob. The caller has validated both fields.
type Key struct{ Space, Digest string }

// Config describes a Store.
type Config struct {
	Dir string
	// Quota and Reserve are bytes.
	Quota, Reserve int64
	// Space returns the free and total bytes of the file system that holds a directory.
	Space func(dir string) (free, size uint64, err error)
}

// Store is the directory of the blobs.
type Store struct {
	cfg Config

	mu      sync.Mutex
	entries map[Key]*entry // guarded by mu, like the names of the files
	used    int64          // guarded by mu; includes the uploads
	// usedBy divides used by space. Guarded by mu.
	usedBy map[string]int64
}

type entry struct {
	size int64
	// These are the last times of a Hold, of a Sweep that found the blob in use, and of a check of its content.
	held, needed, checked time.Time
}

// Open reads the directory. It creates no file before the first upload.
func Open(cfg Config) (*Store, error) {
	s := &Store{cfg: cfg, entries: map[Key]*entry{}, usedBy: map[string]int64{}}
	if err := os.RemoveAll(filepath.Join(cfg.Dir, uploads)); err != nil {
		return nil, err
	}
	// Glob fails only for a malformed pattern, and ignores a missing or unreadable directory. A file that cannot be
	// examined is skipped, so its blob counts as missing.
	names, err := fs.Glob(os.DirFS(cfg.Dir), "*/sha*")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		digest, ok := images.DigestOf(filepath.Base(name))
		if info, err := os.Stat(filepath.Join(cfg.Dir, name)); ok && err == nil {
			s.entries[Key{filepath.Dir(name), digest}] = &entry{size: info.Size(), held: time.Now()}
			s.count(filepath.Dir(name), info.Size()+fileCost)
		}
	}
	return s, nil
}

func (s *Store) path(k Key) string {
	return filepath.Join(s.cfg.Dir, k.Space, images.FileName(k.Digest))
}

// Used returns the bytes that count against the quota.
func (s *Store) Used() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.used
}

// Stat returns the size of a blob, if the store has it.
func (s *Store) Stat(k Key) (size int64, ok bool) { return s.find(k, func(*entry) {}) }

// Hold is like Stat, and keeps the blob for Lease.
func (s *Store) Hold(k Key) (size int64, ok bool) {
	return s.find(k, func(e *entry) { e.held = time.Now() })
}

// find calls found with the blob's entry while it holds mu, and returns the size.
// It also notices a file that was deleted or truncated by hand. If the file cannot be examined, ok is false, as it is for
// a missing blob.
func (s *Store) find(k Key, found func(*entry)) (size int64, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[k]
	if e == nil {
		return 0, false
	}
	if info, err := os.Stat(s.path(k)); err != nil || info.Size() != e.size {
		return 0, false // a Commit or a Sweep replaces the entry
	}
	found(e)
	return e.size, true
}

// Owner is the namespace that a Writer's bytes count for.
type Owner struct {
	Space string
	// Tenant is nil if the namespace's share does not apply.
	Tenant *limits.Tenant
	// Temporary marks a file that is never committed. It must leave the reserve free, but does not count against the quota,
	// so that a full store can still be backed up.
	Temporary bool
}

// Need is the room that an owner asks for. The zero value asks for nothing.
type Need struct {
	Owner
	Bytes int64
}

// fits fails with ErrNoRoom unless the need can be met once the blobs in without are gone.
func (s *Store) fits(need Need, without ...unusedBlob) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.check(need, without)
}

// check is fits for a caller that holds mu.
func (s *Store) check(need Need, without []unusedBlob) error {
	var freed int64
	own := s.usedBy[need.Space]
	for _, b := range without {
		freed += b.cost
		if b.Space == need.Space {
			own -= b.cost
		}
	}
	used := s.used - freed
	if need.Bytes > s.cfg.Quota-used && !need.Temporary {
		return fmt.Errorf("%w: they would exceed the --image-quota of %d MiB", ErrNoRoom, s.cfg.Quota>>20)
	}
	free, _, err := s.cfg.Space(s.cfg.Dir)
	if err != nil {
		return fmt.Errorf("measure the free space of %s: %w", s.cfg.Dir, err)
	}
	onDisk := int64(free) - s.cfg.Reserve + freed
	if need.Bytes > onDisk {
		return fmt.Errorf("%w: the disk is too full: it has %d MiB free, and --image-reserve sets aside %d MiB for the cluster's state",
			ErrNoRoom, free>>20, s.cfg.Reserve>>20)
	}
	if need.Tenant == nil || need.Bytes == 0 { // an upload that has all its bytes may finish
		return nil
	}
	left := min(s.cfg.Quota-used, onDisk)
	pool := limits.Pool{Size: used + left, Free: left, Used: func() int64 { return own }}
	if err := limits.ImageShare.Check(*need.Tenant, pool, need.Bytes); err != nil {
		return ShareError{err}
	}
	return nil
}

// ShareError is the ErrNoRoom of a namespace that has used up its share.
type ShareError struct{ error }

// Unwrap returns ErrNoRoom.
func (ShareError) Unwrap() error { return ErrNoRoom }

// take counts the bytes as used, if they fit.
func (s *Store) take(need Need) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.check(need, nil); err != nil {
		return err
	}
	s.count(need.Space, need.Bytes)
	return nil
}

// count adds bytes, which may be negative, to what a space uses. The caller holds mu.
func (s *Store) count(space string, bytes int64) {
	s.used += bytes
	s.usedBy[space] += bytes
	if s.usedBy[space] == 0 {
		delete(s.usedBy, space)
	}
}
