package blobs

import (
	_ "crypto/sha256" // package digest finds the hashes by their registration
	_ "crypto/sha512"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	bufferSize = 128 << 10
	// syncEvery bounds a Writer's unsynced bytes to twice this number. A sync of Raft's log may have to wait for them.
	syncEvery = 8 << 20
)

// ErrDigest means that a blob's content does not match the digest that it was given.
var ErrDigest = errors.New("the content does not match its digest")

// Writer is an unfinished blob. After an error, only Close may be called.
type Writer struct {
	store   *Store
	owner   Owner
	reclaim func(Need)
	file    *os.File
	sum     digest.Digester
	// taken counts against the quota. A sync has begun for the first syncedTo bytes, and reports to synced.
	size, taken, syncedTo int64
	synced                chan error
}

// Create begins a blob. The Writer calls reclaim before it fails with ErrNoRoom, and then tries once more. If Create fails,
// Close has released the reserved room.
func (s *Store) Create(owner Owner, reclaim func(Need)) (*Writer, error) {
	w := &Writer{store: s, owner: owner, reclaim: reclaim, sum: digest.SHA256.Digester(), synced: make(chan error, 1)}
	w.synced <- nil
	if err := w.createFile(); err != nil {
		w.Close()
		return nil, noRoomIfDiskFull(err)
	}
	return w, nil
}

// createFile reserves room for the temporary file, and creates it. If it fails, the caller must call Close to release the
// room.
func (w *Writer) createFile() (err error) {
	dir := filepath.Join(w.store.cfg.Dir, uploads)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if err := w.take(fileCost); err != nil {
		return err
	}
	w.file, err = os.CreateTemp(dir, "")
	return err
}

// noRoomIfDiskFull turns the kernel's errors for a full disk into ErrNoRoom.
func noRoomIfDiskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: the disk is full", ErrNoRoom)
	}
	return err
}

// reclaiming calls try. If there is no room, it reclaims space and tries once more.
func (w *Writer) reclaiming(try func(Need) error, bytes int64) error {
	need := Need{Owner: w.owner, Bytes: bytes}
	if err := try(need); !errors.Is(err, ErrNoRoom) {
		return err
	}
	w.reclaim(need)
	return try(need)
}

func (w *Writer) fits(need Need) error { return w.store.fits(need) }

func (w *Writer) take(bytes int64) error {
	if w.owner.Temporary {
		return w.reclaiming(w.fits, bytes)
	}
	err := w.reclaiming(w.store.take, bytes)
	if err == nil {
		w.taken += bytes
	}
	return err
}

// Append adds all of r. If the announced size does not fit, Append fails before it reads. A negative size is unknown.
func (w *Writer) Append(r io.Reader, announced int64) error {
	if err := w.reclaiming(w.fits, max(announced, 0)); err != nil {
		return err
	}
	buffer := make([]byte, bufferSize)
	// A read error ends both loops, and io.EOF counts as success. Bytes that were read before an error are still written.
	var err error
	for err == nil {
		filled := 0
		for filled < len(buffer) && err == nil { // io.ReadFull would hide a body that ends too early
			var n int
			n, err = r.Read(buffer[filled:])
			filled += n
		}
		if err := w.write(buffer[:filled]); err != nil {
			return noRoomIfDiskFull(err)
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// write adds p to the file and the hash. If it fails, they may disagree, so the caller must discard the Writer with Close,
// which also releases the room.
func (w *Writer) write(p []byte) error {
	if err := w.take(int64(len(p))); err != nil {
		return err
	}
	if _, err := io.MultiWriter(w.sum.Hash(), w.file).Write(p); err != nil {
		return err
	}
	w.size += int64(len(p))
	if w.size-w.syncedTo < syncEvery {
		return nil
	}
	// Wait for the previous background sync, and return its error. A later write or persist receives the result of the new
	// one.
	w.syncedTo = w.size
	err := <-w.synced
	go func(f *os.File) { w.synced <- f.Sync() }(w.file)
	return err
}

// Size returns the number of bytes so far.
func (w *Writer) Size() int64 { return w.size }

// Digest returns the SHA-256 digest of the bytes so far.
func (w *Writer) Digest() string { return w.sum.Digest().String() }

// Content returns the bytes so far.
func (w *Writer) Content() *io.SectionReader { return io.NewSectionReader(w.file, 0, w.size) }

// Commit makes the content the blob k, or fails with ErrDigest. Only Close may follow, and after a failure it discards
// the temporary file.
func (w *Writer) Commit(k Key) (err error) {
	got := w.sum.Digest()
	if algorithm := digest.Digest(k.Digest).Algorithm(); algorithm != digest.SHA256 {
		got, err = algorithm.FromReader(w.Content())
		if err != nil {
			return err
		}
	}
	if got.String() != k.Digest {
		return fmt.Errorf("%w: the digest of its %d bytes is %s, not %s", ErrDigest, w.size, got, k.Digest)
	}
	if err := w.persist(k); err != nil {
		return noRoomIfDiskFull(err)
	}

	s := w.store
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(k)
	s.entries[k] = &entry{size: w.size, held: time.Now(), checked: time.Now()}
	s.count(k.Space, w.taken) // the bytes count as the blob's from here on
	s.count(w.owner.Space, -w.taken)
	w.taken = 0
	return nil
}

// persist syncs the file, renames it to the blob's path, and syncs the directories that lead to it. If syncing a directory
// fails, the file stays at the blob's path.
func (w *Writer) persist(k Key) error {
	s := w.store
	if err := <-w.synced; err != nil { // the result of the last background sync
		return err
	}
	if err := w.file.Sync(); err != nil {
		return err
	}
	if err := s.rename(w.file.Name(), k); err != nil {
		return err
	}
	for _, dir := range []string{filepath.Dir(s.path(k)), s.cfg.Dir, filepath.Dir(s.cfg.Dir)} {
		if err := datadir.Sync(dir); err != nil {
			return err
		}
	}
	return nil
}

// rename moves file to the blob's path. If the blob already has an entry, it replaces that with a freshly leased copy.
// Otherwise a Sweep, or a Reader that finds the old file corrupt, could remove the new file. If the move fails, the old
// file stays, with the new lease.
func (s *Store) rename(file string, k Key) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[k]; e != nil {
		s.entries[k] = &entry{size: e.size, held: time.Now()}
	}
	if err := os.MkdirAll(filepath.Dir(s.path(k)), 0o700); err != nil {
		return err
	}
	return os.Rename(file, s.path(k))
}

// Close discards the content, unless it was committed.
func (w *Writer) Close() {
	if w.file != nil {
		_ = w.file.Close()           // Commit has synced what matters
		_ = os.Remove(w.file.Name()) // the next Open removes what stays
	}
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.store.count(w.owner.Space, -w.taken)
	w.file = nil
	w.taken = 0
}
