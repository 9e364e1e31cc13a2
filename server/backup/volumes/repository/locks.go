package repository

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/holt-project/holt/internal/restic"
)

// Holt's own operations take turns in the leader's memory, and restic's locks only keep out a person who runs restic by
// hand. A killed restic leaves its lock behind, which restic would respect for half an hour. So each lock of Holt's own has
// a marker, by which the next operation can tell it from a person's lock and remove it.
const markersDir = "holt-locks"

func (s *Session) createLock(ctx context.Context, name string, content []byte) error {
	if err := s.checkLockIsNotForeign(ctx, name); err != nil {
		return err
	}
	s.mu.Lock()
	tooMany := len(s.locks) >= maxLocks
	if !tooMany {
		s.locks[name] = true
	}
	s.mu.Unlock()
	if tooMany {
		return fmt.Errorf("%w: too many locks", errForbidden)
	}
	if err := s.repository.Files.Write(ctx, path.Join(markersDir, name), []byte("Holt has created the lock with this name.\n")); err != nil {
		return err
	}
	return s.repository.Files.Write(ctx, file{locksType, name}.path(), content)
}

// checkLockIsNotForeign keeps a session from uploading a copy of a person's lock, which it could then delete as its own.
func (s *Session) checkLockIsNotForeign(ctx context.Context, name string) error {
	if s.ownsLock(name) {
		return nil
	}
	_, err := s.repository.Files.Size(ctx, file{locksType, name}.path())
	switch {
	case err == nil:
		return fmt.Errorf("%w: the lock exists", errForbidden)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

func (s *Session) ownsLock(name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.locks[name]
}

func (r Repository) deleteLock(ctx context.Context, name string) error {
	if err := r.Files.Delete(ctx, file{locksType, name}.path()); err != nil {
		return err
	}
	return r.Files.Delete(ctx, path.Join(markersDir, name))
}

// Unlock removes the locks that Holt's interrupted operations have left, and other locks if restic finds them stale.
func (r Repository) Unlock(ctx context.Context, credentials restic.Credentials) error {
	markers, err := r.list(ctx, markersDir)
	if err != nil {
		return err
	}
	for _, marker := range markers {
		if err := r.deleteLock(ctx, marker.Name); err != nil {
			return err
		}
	}
	others, err := r.list(ctx, locksType)
	if err != nil || len(others) == 0 {
		return err
	}
	return r.run(ctx, r.NewSession(Manage), restic.Command{Args: []string{"unlock"}, Credentials: credentials})
}
