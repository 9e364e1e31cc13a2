package keyring

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/holtapi"
)

// Drop takes a key out of the cluster's ring. It only works on the leader. It fails with ErrNeeded if the key is the primary
// one, if any server needs it or cannot be asked, or if it is neither exported nor sealed and a backup may need it. It also
// fails while the backups of volumes or images open with no other key.
func (m *Manager) Drop(ctx context.Context, id string) error {
	if err := m.lead(ctx); err != nil {
		return err
	}
	l := load(m.Store.View())
	if err := m.checkDrop(ctx, l, id); err != nil {
		return err
	}
	if err := m.release(ctx, id); err != nil {
		return err
	}
	remaining := slices.DeleteFunc(slices.Clone(l.KeyListing), func(key holtapi.KeyEntry) bool { return key.ID == id })
	return m.propose(ctx, l, remaining)
}

// release applies to an exported key too, because the cluster itself has to open these backups.
func (m *Manager) release(ctx context.Context, id string) error {
	if m.Release == nil {
		return nil
	}
	err := m.Release(ctx, id)
	if err == nil || errors.Is(err, ErrPending) {
		return err
	}
	return fmt.Errorf("%w: %s: %w", ErrNeeded, id, err)
}

// checkDrop returns nil if nothing needs the key.
func (m *Manager) checkDrop(ctx context.Context, l listed, id string) error {
	listing := l.KeyListing
	at := slices.Index(listing.IDs(), id)
	switch {
	case at < 0:
		return fmt.Errorf("%w: %s", ErrUnknown, id)
	case at == 0:
		return fmt.Errorf("%w: %s is the primary key: create a new one with `holt keys rotate` first", ErrNeeded, id)
	case l.recovery != nil && !listing[0].IsSafe():
		// The backups of volumes and images would depend on a key that the recovery key does not open.
		return fmt.Errorf("%w: %s: the primary key has not been stored in the backup location yet; repair the location, or run: %s",
			ErrNeeded, id, holtapi.KeyExportCommand(listing[0].ID))
	}
	key := listing[at]
	report := m.Report(ctx, !key.IsSafe())
	if reasons := serversThatNeed(report, id, listing[0].ID); len(reasons) > 0 {
		return fmt.Errorf("%w: %s: %s", ErrNeeded, id, strings.Join(reasons, "; "))
	}
	if key.IsSafe() {
		return nil
	}
	if reasons := backupsThatNeed(report, key); len(reasons) > 0 {
		return fmt.Errorf("%w: %s has never been exported, and %s. Export the keys, keep that file for as long as you keep "+
			"the backups, and then drop the key again: %s", ErrNeeded, id, strings.Join(reasons, "; "), holtapi.KeyExportCommand(id))
	}
	return nil
}

// serversThatNeed explains which servers may need the key to read their own data.
func serversThatNeed(report holtapi.KeyReport, id, primary string) (reasons []string) {
	for _, s := range report.Servers {
		switch {
		case s.Error != "":
			reasons = append(reasons, fmt.Sprintf("server %s is unreachable or cannot report its keys (%s): start it, or remove it from the cluster", s.Name, s.Error))
		case slices.Contains(s.Needed, id):
			reasons = append(reasons, fmt.Sprintf("server %s is still re-encrypting data that uses this key", s.Name))
		case s.Primary != primary:
			reasons = append(reasons, fmt.Sprintf("server %s has not switched to the primary key yet", s.Name))
		}
	}
	return reasons
}

// backupsThatNeed explains which backups may be encrypted with the key.
func backupsThatNeed(report holtapi.KeyReport, key holtapi.KeyEntry) (reasons []string) {
	for _, store := range report.BackupStores() {
		switch {
		case store.Keys[key.ID] > 0:
			reasons = append(reasons, fmt.Sprintf("it encrypts %d of the backups at %s", store.Keys[key.ID], store.Location))
		case store.Error != "":
			reasons = append(reasons, fmt.Sprintf("the backups at %s may need it, but cannot be checked (%s)", store.Location, store.Error))
		}
	}
	if key.Saved {
		reasons = append(reasons, "it encrypts a backup from `holt snapshot save`")
	}
	return reasons
}
