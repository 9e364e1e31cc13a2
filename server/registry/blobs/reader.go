package blobs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/opencontainers/go-digest"
)

// checkInterval is how long a verified blob is trusted, so that a rollout on many nodes hashes the blob only once.
const checkInterval = time.Minute

// Reader reads a blob. It checks the content if it reads from the start.
type Reader struct {
	store *Store
	key   Key
	entry *entry
	file  *os.File
	// check is nil if no check is due. It has hashed the first checkedTo bytes.
	check             digest.Verifier
	offset, checkedTo int64
	failure           error
}

// Read opens a blob, or fails with fs.ErrNotExist. A file that cannot be examined counts as missing. The caller must close
// the Reader.
func (s *Store) Read(k Key) (r *Reader, err error) {
	r = &Reader{store: s, key: k}
	err = fs.ErrNotExist
	// find calls the function only if the blob exists. Otherwise err stays fs.ErrNotExist.
	s.find(k, func(e *entry) {
		r.entry = e
		if time.Since(e.checked) >= checkInterval {
			r.check = digest.Digest(k.Digest).Verifier()
		}
		r.file, err = os.Open(s.path(k))
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// Read implements io.Reader.
func (r *Reader) Read(p []byte) (int, error) {
	// The bytes are hashed and counted even after an error, which is returned at the end and kept for Close.
	n, err := r.file.Read(p)
	if r.check != nil && r.offset == r.checkedTo {
		_, _ = r.check.Write(p[:n]) // a hash does not fail
		r.checkedTo += int64(n)
		if r.checkedTo == r.entry.size {
			if checkErr := r.finishCheck(); checkErr != nil {
				n = 0
				err = checkErr
			}
		}
	}
	r.offset += int64(n)
	if err != nil && err != io.EOF {
		r.failure = err
	}
	return n, err
}

// finishCheck compares the hash with the digest, and removes the blob if they differ.
func (r *Reader) finishCheck() error {
	s := r.store
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.check.Verified() {
		r.entry.checked = time.Now()
		r.check = nil
		return nil
	}
	err := fmt.Errorf("%s: %w, so it was removed: check the disk", r.file.Name(), ErrDigest)
	if s.entries[r.key] == r.entry {
		err = errors.Join(err, s.remove(r.key))
	}
	return err
}

// ReadAt implements io.ReaderAt. It checks nothing.
func (r *Reader) ReadAt(p []byte, offset int64) (int, error) { return r.file.ReadAt(p, offset) }

// Seek implements io.Seeker.
func (r *Reader) Seek(offset int64, whence int) (_ int64, err error) {
	r.offset, err = r.file.Seek(offset, whence)
	return r.offset, err
}

// Close returns the last error of Read. It finishes a check that has begun, because a client stops reading at the first damaged byte.
func (r *Reader) Close() error {
	checkInProgress := r.check != nil && r.checkedTo > 0 && r.offset == r.checkedTo
	if checkInProgress && r.failure == nil {
		_, _ = io.Copy(io.Discard, r) // Read notes the failure
	}
	return errors.Join(r.failure, r.file.Close())
}
