package keyring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/objects/features"
)

const (
	// sealTimeout bounds how long a location that is down delays a rotation.
	sealTimeout = 5 * time.Second
	// sealInterval is how often the leader retries to store the sealed keys, and how soon a new leader checks them.
	sealInterval = 10 * time.Second
)

// ErrRejected means that a recovery key was not accepted. Nothing was changed.
var ErrRejected = errors.New("the recovery key was rejected")

// RecoveryKey returns the servers' half of the cluster's recovery key, or nil if the cluster has none.
func RecoveryKey(v fsm.View) *recoverykey.Recipient { return load(v).recovery }

// BackupProblem gives the next step if the primary key would be lost with the servers, and is empty otherwise. Anyone may read it.
func BackupProblem(v fsm.View) string {
	keys := Listed(v)
	if len(keys) == 0 || keys[0].IsSafe() {
		return ""
	}
	return "the key of the backups exists only on the servers, so they cannot be restored if those are lost; as an administrator, run: " +
		holtapi.KeyExportCommand(keys[0].ID)
}

func recoveryStatus(v fsm.View) holtapi.RecoveryKeyStatus {
	return holtapi.RecoveryKeyStatus{Supported: features.Known(v, features.RecoveryPoints), Key: load(v).describeRecoveryKey()}
}

func (l listed) describeRecoveryKey() holtapi.RecoveryKey {
	if l.recovery == nil {
		return holtapi.RecoveryKey{}
	}
	return holtapi.RecoveryKey{ID: l.recovery.ID, Created: l.recovery.Created}
}

// SetRecoveryKey sets or replaces the cluster's recovery key. It only works on the leader, and can be repeated.
func (m *Manager) SetRecoveryKey(ctx context.Context, change holtapi.RecoveryKeyChange) error {
	var recipient recoverykey.Recipient
	if err := json.Unmarshal(change.Recipient, &recipient); err != nil {
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	if _, err := recipient.Seal(m.Keys.Ring()); err != nil { // a malformed key would make every backup fail
		return fmt.Errorf("%w: %w", ErrRejected, err)
	}
	if err := m.lead(ctx); err != nil {
		return err
	}
	m.changes.Lock() // a rotation that has sealed its key to the old recovery key has to list that key first
	defer m.changes.Unlock()
	for {
		v := m.Store.View()
		l := load(v)
		current := l.describeRecoveryKey().ID
		isMissing := func(id string) bool { return !slices.Contains(change.Exported, id) }
		switch {
		case current == recipient.ID:
			return nil
		case !features.Known(v, features.RecoveryPoints):
			return fmt.Errorf("%w, because some servers run an older version", ErrRejected)
		case current != change.Replaces:
			return fmt.Errorf("%w, because somebody else has just changed the cluster's recovery key", ErrRejected)
		case slices.ContainsFunc(l.IDs(), isMissing):
			// The backups that this key has encrypted so far would not open with the file.
			return fmt.Errorf("%w, because the export lacks a key that was just created", ErrRejected)
		}
		l.recovery = &recipient
		err := m.propose(ctx, l, l.Marked(holtapi.KeyMarks{Exported: change.Exported}))
		if !errors.Is(err, fsm.ErrConflict) { // a conflict means that the listing has changed, so read it again
			return err
		}
	}
}

// SealKeys returns nil once the location has each key of this server's ring, sealed to the recovery key. It does nothing if the
// cluster has no recovery key.
func (m *Manager) SealKeys(ctx context.Context) error {
	_, err := m.sealKeys(ctx)
	return err
}

// sealKeys returns the marks for the keys that the recovery key now covers, even if it fails for others. Without a location it
// covers all keys, because each backup file carries its own.
func (m *Manager) sealKeys(ctx context.Context) (marks holtapi.KeyMarks, err error) {
	// The ring is read first. Otherwise a key could be sealed to a recovery key that was replaced before the key was created.
	ring := m.Keys.Ring()
	recipient := RecoveryKey(m.Store.View())
	if recipient == nil {
		return marks, nil
	}
	for _, id := range ring.IDs() {
		stored := [2]string{recipient.ID, id}
		if _, isStored := m.storedKeys.Load(stored); !isStored && m.StoreSealed != nil {
			sealed, err := recipient.Seal(ring.Only(id))
			if err != nil {
				return marks, err
			}
			if err := m.StoreSealed(ctx, recipient.ID, id, sealed); err != nil {
				return marks, fmt.Errorf("store key %s for the recovery key: %w", id, err)
			}
			m.storedKeys.Store(stored, true)
		}
		marks.Sealed = append(marks.Sealed, id)
	}
	return marks, nil
}

// trySealKeys gives up after sealTimeout, even on a file system that hangs, because a location that is down must not keep a leaked
// key in use. keepSealed reports the failure and tries again.
func (m *Manager) trySealKeys(ctx context.Context) holtapi.KeyMarks {
	ctx, cancel := context.WithTimeout(ctx, sealTimeout)
	defer cancel()
	done := make(chan holtapi.KeyMarks, 1)
	go func() {
		marks, _ := m.sealKeys(ctx)
		done <- marks
	}()
	select {
	case marks := <-done:
		return marks
	case <-ctx.Done():
		return holtapi.KeyMarks{}
	}
}

// keepSealed makes up for the rotations during which the location was down, and fills a new location, until ctx ends.
func (m *Manager) keepSealed(ctx context.Context) {
	for ctx.Err() == nil {
		seen := m.Store.View().Revision()
		_, _, leads := m.Cluster.Leader()
		if leads {
			if err := m.sealAndMark(ctx); err != nil && ctx.Err() == nil {
				m.Log.Warn("cannot store the keys for the recovery key; retrying", "error", err)
				sleep.For(ctx, sealInterval)
			}
		}
		wait, cancel := context.WithTimeout(ctx, sealInterval)
		_ = m.Store.WaitChange(wait, seen, secretKey.Resource) // it fails with wait only
		cancel()
	}
}

func (m *Manager) sealAndMark(ctx context.Context) error {
	marks, err := m.sealKeys(ctx)
	if err != nil || len(marks.Sealed) == 0 {
		return err
	}
	listing := Listed(m.Store.View())
	if slices.Equal(listing.Marked(marks), listing) {
		return nil
	}
	_, err = m.Mark(ctx, marks)
	return err
}
