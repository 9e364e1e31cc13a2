package blobs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// keepUnused is how long an unused blob stays if there is room. By default the scheduled backups reach back as far.
const keepUnused = 48 * time.Hour

type unusedBlob struct {
	Key
	since time.Time
	cost  int64
}

// Sweep removes the blobs that were unused for two days. It removes further unused blobs, the oldest first, until there is
// room for the need. If even all of them would not make that room, they stay. needed must know every manifest that was
// committed before asOf. It goes on after a failed removal, and returns all such errors. If the free space cannot be
// measured, that error is dropped, and only the blobs that were unused for two days are removed.
func (s *Store) Sweep(needed map[Key]bool, asOf time.Time, need Need) (err error) {
	unused := s.unused(needed, asOf)
	canMakeRoom := need == Need{} || s.fits(need, unused...) == nil
	slices.SortFunc(unused, func(a, b unusedBlob) int { return a.since.Compare(b.since) })
	for _, b := range unused {
		if asOf.Sub(b.since) < keepUnused {
			needsRoom := canMakeRoom && errors.Is(s.fits(need), ErrNoRoom)
			if !needsRoom {
				break
			}
		}
		s.mu.Lock()
		if e := s.entries[b.Key]; e != nil && asOf.Sub(e.held) >= Lease {
			err = errors.Join(err, s.remove(b.Key))
		}
		s.mu.Unlock()
	}
	return err
}

// Erase removes the selected blobs at once, whatever their leases are. It goes on after a failure, and returns all errors.
func (s *Store) Erase(selects func(Key) bool) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.entries {
		if selects(k) {
			err = errors.Join(err, s.remove(k))
		}
	}
	return err
}

func (s *Store) unused(needed map[Key]bool, asOf time.Time) (list []unusedBlob) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, e := range s.entries {
		if needed[k] {
			e.needed = asOf
		} else if asOf.Sub(e.held) >= Lease {
			since := slices.MaxFunc([]time.Time{e.held, e.needed}, time.Time.Compare)
			list = append(list, unusedBlob{Key: k, since: since, cost: e.size + fileCost})
		}
	}
	return list
}

// remove deletes a blob. The caller holds mu.
func (s *Store) remove(k Key) error {
	if err := os.Remove(s.path(k)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	s.forget(k)
	_ = os.Remove(filepath.Dir(s.path(k))) // fails unless the directory is empty
	return nil
}

// forget drops a blob's entry. The caller holds mu.
func (s *Store) forget(k Key) {
	if e := s.entries[k]; e != nil {
		s.count(k.Space, -(e.size + fileCost))
		delete(s.entries, k)
	}
}
