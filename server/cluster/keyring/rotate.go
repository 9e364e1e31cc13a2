package keyring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/consensus"
)

// Rotate creates a key, makes it the cluster's primary key, and returns its ID. It only works on the leader. Each server
// switches to the key on its own, and Report shows their progress.
func (m *Manager) Rotate(ctx context.Context, now time.Time) (string, error) {
	if err := m.lead(ctx); err != nil {
		return "", err
	}
	m.changes.Lock() // held until the key is listed, or prune could remove it
	defer m.changes.Unlock()
	var id string
	err := m.changeLocked(func(ring encryption.Ring) (encryption.Ring, error) {
		next, err := ring.Add(now)
		if err != nil {
			return encryption.Ring{}, err
		}
		id = next.Primary()
		return next.First(ring.IDs()...), nil // the new key goes last: peers can fetch it, but it encrypts nothing yet
	})
	if err != nil {
		return "", err
	}
	marks := m.trySealKeys(ctx)
	for {
		l := load(m.Store.View())
		// If the proposal fails, the key stays in this server's ring, but it only becomes primary if the listing was committed.
		err := m.propose(ctx, l, slices.Concat(ListingOf(m.Keys.Ring().Only(id)), l.KeyListing).Marked(marks))
		if !errors.Is(err, fsm.ErrConflict) { // keepSealed may have changed the listing
			return id, err
		}
	}
}

// lead makes sure that this server leads, and sees everything that was written.
func (m *Manager) lead(ctx context.Context) error {
	if _, _, self := m.Cluster.Leader(); !self {
		return fmt.Errorf("%w: %w", ErrUnavailable, consensus.ErrNotLeader)
	}
	if err := m.Cluster.Linearize(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

// propose replaces the listing.
func (m *Manager) propose(ctx context.Context, l listed, next holtapi.KeyListing) error {
	op, err := l.op(next, m.Encode)
	if err != nil {
		return err
	}
	results, err := m.Cluster.Propose(ctx, []fsm.Op{op})
	// The listing may have been replaced, so this error is kept apart from ErrUnavailable, which means that nothing changed.
	if errors.Is(err, consensus.ErrUnknownOutcome) {
		return err
	}
	if err == nil {
		err = results[0].Err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}
