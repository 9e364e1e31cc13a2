package disk

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/holt-project/holt/internal/encryption"
)

// ErrMissingKey means that some data in the directory was encrypted with a key that the ring lacks. The error includes the
// key's ID. The directory is not damaged, and can be read once the key is available.
var ErrMissingKey = errors.New("the data directory is encrypted with a key that is not in the key ring")

// storageError translates an error of package encryption into ErrMissingKey or ErrDamaged. Other errors are returned
// unchanged.
func storageError(err error) error {
	switch {
	case errors.Is(err, encryption.ErrUnknownKey):
		return fmt.Errorf("%w: %w", ErrMissingKey, err)
	case errors.Is(err, encryption.ErrTampered):
		return fmt.Errorf("%w: %w", ErrDamaged, err)
	default:
		return err
	}
}

// Sealed is a Storage whose log and snapshots are encrypted. Terms and votes are not.
type Sealed struct {
	Storage
	log       *sealedLog
	snapshots *sealedSnapshots
}

// Seal encrypts the data in s with the ring that keys currently holds. The ring may be replaced, but must keep every key
// that Needed returns. Data of another cluster cannot be read. Needed is accurate only after Verify has read the whole log.
func Seal(s Storage, keys *encryption.Holder, cluster string) *Sealed {
	out := &Sealed{Storage: s}
	out.log = newSealedLog(s.Log, keys, cluster)
	out.snapshots = newSealedSnapshots(s.Snapshots, keys, cluster)
	out.Log = out.log
	out.Snapshots = out.snapshots
	return out
}

// Needed returns the sorted IDs of the keys that are needed to read the storage. The list may have extra keys, but never
// lacks one.
func (s *Sealed) Needed() ([]string, error) {
	ids, err := s.snapshots.needed()
	if err != nil {
		return nil, err
	}
	ids = append(ids, s.log.used.ids()...)
	ids = append(ids, s.log.keys.Ring().Primary()) // the next write uses it
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// Missing returns the ErrMissingKey with which a snapshot failed to open, or nil. Callers need it because the library
// ignores that error and falls back to an older snapshot.
func (s *Sealed) Missing() error {
	s.snapshots.mu.Lock()
	defer s.snapshots.mu.Unlock()
	return s.snapshots.missing
}

// Reseal re-encrypts, with the primary key, all data that is encrypted with other keys, while raft keeps running. trans is
// raft's transport. After an error all data is still readable, and Reseal may be called again. Only one call may run at a
// time.
func (s *Sealed) Reseal(ctx context.Context, trans raft.Transport) error {
	if err := s.snapshots.reseal(ctx, trans); err != nil {
		return fmt.Errorf("re-encrypt the snapshots: %w", err)
	}
	if err := s.log.reseal(ctx); err != nil {
		return fmt.Errorf("re-encrypt the log: %w", err)
	}
	return nil
}
