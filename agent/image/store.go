package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/holtapi"
)

// Image is one image of the store. It is a value; callers must not change what its slices and maps hold.
type Image struct {
	// ID is the digest of the image's configuration, "sha256:...". For a pushed image it also depends on the namespace.
	ID string
	// Digest is the digest of the manifest for this platform. It is empty for docker save archives, which have no digest.
	Digest string
	// Names are normalized references, sorted: tags (docker.io/library/x:1) and digests (repo@sha256:...).
	Names []string
	// Size is the number of bytes in the image's files, unpacked, shared layers included.
	Size int64
	// Config describes how to run the image. It comes from the image's author, so do not trust it.
	Config ociv1.ImageConfig
	// HealthCheck is nil for an image that v0.4.0 or earlier has stored. See CompleteHealthCheck.
	HealthCheck *holtapi.HealthCheck
	// Layers are chain IDs, the lowest layer first. Those of a pushed image have a suffix for the namespace.
	Layers []string
	// Pinned images came from an archive. Prune and Collect leave them.
	Pinned bool
}

// Options tune a Store. The zero value is usable.
type Options struct {
	// Registries is the path of a registries.yaml with mirrors, credentials and certificates, in the format of k3s. It is
	// read for each pull and need not exist. Without it, pulls go directly to the registry, anonymously, and use TLS unless
	// the registry is on a loopback address.
	Registries string
	// Servers provide the pushed images.
	Servers Servers
	// MaxUnpacked bounds an image's bytes, both of its uncompressed layers and of the files in them.
	// Zero means 32 GiB.
	MaxUnpacked int64
	// MaxEntries bounds the number of files and directories of an image. Zero means two million.
	MaxEntries int64
	// DialTimeout bounds connecting and the TLS handshake, each. Zero means 10 s.
	DialTimeout time.Duration
	// ResponseTimeout bounds the wait for a response to begin. Zero means 30 s.
	ResponseTimeout time.Duration
	// StallTimeout aborts a transfer that receives no data for this long. Zero means 60 s.
	StallTimeout time.Duration
	// RetryDelay is the delay before the second attempt of a failed transfer; it doubles. Zero means 500 ms.
	RetryDelay time.Duration
	// HighPercent and LowPercent are the disk usage at which Collect starts and stops. Zero means 85 and 80.
	HighPercent, LowPercent int
	// MinAge protects images that were pulled or looked up within this period. Zero means 2 min.
	MinAge time.Duration
}

func (o Options) withDefaults() Options {
	orInt := func(v *int64, d int64) {
		if *v <= 0 {
			*v = d
		}
	}
	orTime := func(v *time.Duration, d time.Duration) {
		if *v <= 0 {
			*v = d
		}
	}
	orInt(&o.MaxUnpacked, 32<<30)
	orInt(&o.MaxEntries, 2_000_000)
	orTime(&o.DialTimeout, 10*time.Second)
	orTime(&o.ResponseTimeout, 30*time.Second)
	orTime(&o.StallTimeout, 60*time.Second)
	orTime(&o.RetryDelay, 500*time.Millisecond)
	orTime(&o.MinAge, 2*time.Minute)
	o.HighPercent = cmp.Or(o.HighPercent, 85)
	o.LowPercent = cmp.Or(o.LowPercent, 80)
	return o
}

// retryBackoff has no maximum, because a transfer is tried only a few times.
func (o Options) retryBackoff() backoff.Policy { return backoff.Policy{First: o.RetryDelay} }

// Store holds a node's images. Create one with Open.
type Store struct {
	dir       storeDir
	opts      Options
	log       *slog.Logger
	lock      *os.File
	salt      []byte
	layers    *layers
	catalog   *catalog
	pulls     *pulls
	slots     chan struct{} // semaphore for the layers being unpacked
	importing sync.Mutex    // serializes imports, and guards imports.json
	warned    sync.Map      // warnings about registries.yaml that have already been logged
}

// Open creates dir if necessary, locks it, and cleans up after any earlier crash. It fails if another process holds the
// lock. The caller must call Close, unless Open fails.
func Open(dir string, opts Options, log *slog.Logger) (*Store, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	d := storeDir(dir)
	for _, sub := range []string{dir, d.images(), d.layers(), d.mounts(), d.tmp()} {
		if err := os.MkdirAll(sub, 0o700); err != nil {
			return nil, fmt.Errorf("image store: %w", err)
		}
	}
	// Layers keep their setuid bits, so the node's users must not be able to reach them, even if the directory was created
	// with wider permissions.
	if err := os.Chmod(dir, 0o700); err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	lock, err := lockFile(d.path("lock"))
	if err != nil {
		return nil, err
	}
	opts = opts.withDefaults()
	c := newCatalog(d, log)
	unsynced, err := newUnsyncedLayers(d, log)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if err := c.recover(); err != nil {
		unsynced.close()
		return nil, errors.Join(err, lock.Close())
	}
	salt, err := d.readSalt()
	if err != nil {
		unsynced.close()
		return nil, errors.Join(err, lock.Close())
	}
	return &Store{
		dir:     d,
		opts:    opts,
		log:     log,
		lock:    lock,
		salt:    salt,
		catalog: c,
		pulls:   newPulls(),
		slots:   make(chan struct{}, parallelLayersTotal),
		layers:  &layers{dir: d, log: log, retry: opts.retryBackoff(), unsynced: unsynced},
	}, nil
}

func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // nothing was written
		return nil, fmt.Errorf("image store %s is in use by another process; stop it, or choose another directory: %w",
			filepath.Dir(path), err)
	}
	return f, nil
}

// Close cancels the pulls in progress, waits for them and unlocks the directory. Mounts stay in place. It is safe to call
// Close twice.
func (s *Store) Close() error {
	if !s.pulls.close() {
		return nil
	}
	s.layers.unsynced.close()
	return s.lock.Close()
}

// Lookup finds an image by tag, by digest or by ID, normalizing names as docker does.
func (s *Store) Lookup(ref string) (Image, bool) {
	return s.catalog.lookup(ref, func(*record) bool { return true })
}

func (s *Store) imported(ref string) (Image, bool) {
	return s.catalog.lookup(ref, func(r *record) bool { return r.Pinned })
}

// List returns all images, ordered by ID.
func (s *Store) List() []Image { return s.catalog.list() }

// Remove removes a name from its image. If ref is the image's last tag, its ID or a digest, Remove deletes the image and
// the layers that no other image uses. It returns ErrNotFound if there is no such image, and ErrInUse instead of deleting a
// mounted image.
func (s *Store) Remove(ctx context.Context, ref string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return s.catalog.remove(ref)
}
