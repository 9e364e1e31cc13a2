package backup

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/server/cluster/keyring"
)

// State is what is saved.
type State interface {
	View() fsm.View
	// Linearize returns once View shows everything that was committed before the call.
	Linearize(ctx context.Context) error
}

// Saver writes the state to files.
type Saver struct {
	state State
	ring  func() encryption.Ring
	here  Header
}

// NewSaver creates a Saver. here has the header fields that all its backups share.
func NewSaver(state State, ring func() encryption.Ring, here Header) *Saver {
	return &Saver{state, ring, here}
}

// Begin captures the current state for a backup, including every write that was acknowledged before the call. Unless plain
// is true, the backup is encrypted with the cluster's key ring, if there is one.
func (s *Saver) Begin(ctx context.Context, plain bool) (*Saved, error) {
	if err := s.state.Linearize(ctx); err != nil {
		return nil, err
	}
	saved := &Saved{Header: s.here}
	// The ring is read first. Otherwise a key could be sealed to a recovery key that was replaced before the key was created.
	if !plain {
		saved.ring = s.ring()
	}
	saved.view = s.state.View().Unstaged()
	if recipient := keyring.RecoveryKey(saved.view); recipient != nil && !plain {
		sealed, err := recipient.Seal(saved.ring)
		if err != nil {
			return nil, fmt.Errorf("seal the keys: %w; replace the recovery key with: holt keys export FILE --new-recovery-key", err)
		}
		saved.RecoveryKey = recipient.ID
		saved.SealedKeys = string(sealed)
	}
	saved.Created = time.Now().UTC().Truncate(time.Second)
	saved.Revision = saved.view.Revision()
	saved.Index = saved.view.Index()
	saved.Objects = saved.view.Len()
	saved.Digest = saved.view.Digest()
	return saved, nil
}

// Saved is a backup that is ready to be written. It holds the state as of Begin.
type Saved struct {
	Header
	view fsm.View
	ring encryption.Ring
}

// Write writes the file. It needs little memory, and does not block writes to the cluster.
func (s *Saved) Write(w io.Writer) error { return Write(w, s.Header, s.ring, s.view) }
