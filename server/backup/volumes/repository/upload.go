package repository

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/holt-project/holt/internal/linux/datadir"
)

const (
	// maxUploads is how many files a session receives at once. restic sends five.
	maxUploads = 5
	// maxFileSize bounds a pack or an index, in bytes. A pack has about 16 MiB, unless it describes a huge directory.
	maxFileSize = 1 << 30
	// maxSmallFileSize bounds all other files, which are held in memory.
	maxSmallFileSize = 64 << 10
	// maxLocks bounds the locks of a session. restic replaces its lock every five minutes.
	maxLocks = 10_000
	// diskReserve is the space that an upload leaves free for the Raft log, in bytes.
	diskReserve = 256 << 20
)

// errBrokenUpload makes restic send the file again.
var errBrokenUpload = errors.New("the upload is incomplete, or does not match its name")

func (s *Session) upload(r *http.Request, f file) error {
	isLarge := f.kind == dataType || f.kind == indexType
	mayAppend := isLarge || f.kind == locksType || f.kind == snapshotType
	if s.access == Read || s.access == Append && !mayAppend {
		return errForbidden
	}
	limit := int64(maxSmallFileSize)
	if isLarge {
		limit = maxFileSize
	}
	if r.ContentLength <= 0 || r.ContentLength > limit {
		return fmt.Errorf("%w: a file must have from 1 to %d bytes", errForbidden, limit)
	}
	if isLarge {
		return s.uploadLarge(r, f)
	}

	content, err := io.ReadAll(r.Body)
	if err != nil || f.kind != configType && nameOf(content) != f.name {
		return errBrokenUpload
	}
	if f.kind == snapshotType {
		return s.holdSnapshot(f.name, content)
	}
	if f.kind == locksType {
		return s.createLock(r.Context(), f.name, content)
	}
	return s.repository.Files.Write(r.Context(), f.path(), content)
}

// uploadLarge goes through a temporary file, because the hash must be checked before anything is stored.
func (s *Session) uploadLarge(r *http.Request, f file) error {
	select {
	case s.uploads <- struct{}{}:
		defer func() { <-s.uploads }()
	case <-r.Context().Done():
		return errBrokenUpload
	}
	temp, err := createTemp(s.repository.Restic.TempDir, r.ContentLength)
	if err != nil {
		return err
	}
	defer temp.Close()
	hash := sha256.New()
	body := &errorKeeper{Reader: activeReader{r.Body, &s.activity}}
	size, err := io.Copy(io.MultiWriter(temp, hash), body)
	if err != nil && body.err == nil {
		return fmt.Errorf("buffer an upload on the leader: %w", err)
	}
	if err != nil || hex.EncodeToString(hash.Sum(nil)) != f.name {
		return errBrokenUpload
	}
	if s.Reserve != nil {
		done, err := s.Reserve(r.Context(), size)
		if err != nil {
			s.fail(r.Context(), err) // ServeHTTP would record it as an error of the location, which tenants may not see
			return err
		}
		defer done()
	}
	if err := s.repository.Files.Put(r.Context(), f.path(), io.NewSectionReader(activeFile{temp, &s.activity}, 0, size)); err != nil {
		return err
	}
	s.sent.Add(size)
	return nil
}

// createTemp returns a file without a name, provided that the disk has room for size bytes.
func createTemp(dir string, size int64) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	free, _, err := datadir.Space(dir)
	if err != nil {
		return nil, err
	}
	if int64(free) < size+diskReserve {
		return nil, fmt.Errorf("the leader cannot buffer uploads in %s, because only %d MiB are available there and %d MiB must stay free: free up space",
			dir, free>>20, diskReserve>>20)
	}
	f, err := os.CreateTemp(dir, "upload-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (s *Session) holdSnapshot(name string, content []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshot.name = name
	s.snapshot.content = content
	return nil
}

// HasSnapshot reports whether restic has uploaded the snapshot with this ID in this session.
func (s *Session) HasSnapshot(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return id != "" && id == s.snapshot.name
}

// Commit stores the snapshot that restic has uploaded. It fails unless that has the given ID.
func (s *Session) Commit(ctx context.Context, id string) error {
	s.mu.Lock()
	snapshot := s.snapshot
	s.mu.Unlock()
	if id == "" || id != snapshot.name {
		return fmt.Errorf("the snapshot %.8s is not the last one that restic has uploaded", id)
	}
	return s.repository.Files.Write(ctx, file{snapshotType, snapshot.name}.path(), snapshot.content)
}
