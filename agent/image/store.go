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
)

// Image is one image of the store. It is a value; callers must not change what its slices and maps hold.
type Image struct {
	// ID is the digest of the image's configuration, "sha256:...". For a pushed image it also depends on the namespace.
	ID string
	// Digest is that of the manifest of this platform; empty for docker-save archives, which have none.
	Digest string
	// Names are normalized references, sorted: tags (docker.io/library/x:1) and digests (repo@sha256:...).
	Names []string
	// Size is the number of bytes in the image's files, unpacked, shared layers included.
	Size int64
	// Config is what the image says about how to run it. It is the image author's: do not trust it.
	Config ociv1.ImageConfig
	// Layers are chain IDs, the lowest layer first. Those of a pushed image have a suffix for the namespace.
	Layers []string
	// Pinned images came from an archive. Prune and Collect leave them.
	Pinned bool
}

// Options tune a Store. The zero value is usable.
type Options struct {
	// Registries is the path of a registries.yaml: mirrors, credentials and certificates, in k3s' form. It is read for
	// each pull, and need not exist. Without it registries are asked themselves, anonymously, and over TLS unless they
	// are on this machine's loopback.
	Registries string
	// Servers give the pushed images.
	Servers Servers
	// MaxUnpacked bounds an image's bytes, both of its uncompressed layers and of the files in them.
	// Zero means 32 GiB.
	MaxUnpacked int64
	// MaxEntries bounds the number of files and folders of an image. Zero means two million.
	MaxEntries int64
	// DialTimeout bounds connecting and the TLS handshake, each. Zero means 10 s.
	DialTimeout time.Duration
	// ResponseTimeout bounds the wait for a response to begin. Zero means 30 s.
	ResponseTimeout time.Duration
	// StallTimeout ends a transfer of which nothing arrives for so long. Zero means 60 s.
	StallTimeout time.Duration
	// RetryDelay is the delay before the second attempt of a failed transfer; it doubles. Zero means 500 ms.
	RetryDelay time.Duration
	// HighPercent and LowPercent are how full the disk has to be for Collect to begin, and to end: 85 and 80 if zero.
	HighPercent, LowPercent int
	// MinAge spares images that were pulled or asked for since. Zero means 2 min.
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

// Store holds a node's images. Make one with Open.
type Store struct {
	dir       folder
	opts      Options
	log       *slog.Logger
	lock      *os.File
	salt      []byte
	layers    *layers
	catalog   *catalog
	pulls     *pulls
	places    chan struct{} // one is taken for each layer at work
	importing sync.Mutex    // serializes imports, and guards imports.json
	warned    sync.Map      // the warnings about registries.yaml that are in the log
}

// Open takes the folder dir, making it if need be, and sweeps what a crash may have left there. It fails if
// another process holds the folder.
func Open(dir string, opts Options, log *slog.Logger) (*Store, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	d := folder(dir)
	for _, sub := range []string{dir, d.images(), d.layers(), d.mounts(), d.tmp()} {
		if err := os.MkdirAll(sub, 0o700); err != nil {
			return nil, fmt.Errorf("image store: %w", err)
		}
	}
	// Layers keep setuid bits: a user of the node must not reach them even if the folder was made with
	// wider permissions.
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
	if err == nil {
		err = c.recover()
	}
	var salt []byte
	if err == nil {
		salt, err = d.readSalt()
	}
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return &Store{dir: d, opts: opts, log: log, lock: lock, salt: salt, catalog: c, pulls: newPulls(), places: make(chan struct{}, parallelAll),
		layers: &layers{dir: d, log: log, retry: opts.retryBackoff(), unsynced: unsynced}}, nil
}

func lockFile(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("image store: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("image store %s is in use by another process; stop it, or choose another folder: %w",
			filepath.Dir(path), err)
	}
	return f, nil
}

// Close ends the pulls in progress, waits for them and releases the folder. Mounts stay. It may be called
// twice.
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

// List gives all images, ordered by ID.
func (s *Store) List() []Image { return s.catalog.list() }

// Remove takes a name away from its image; with its last tag, or by ID or digest, the image goes, and with it
// the layers that no other image has. The error is ErrNotFound if there is no such image, and ErrInUse if it would go
// and is mounted.
func (s *Store) Remove(ctx context.Context, ref string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return s.catalog.remove(ref)
}
