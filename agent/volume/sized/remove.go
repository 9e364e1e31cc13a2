package sized

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// This file has every decision to erase a disk image. DESIGN.md lists what each of them relies on.

// remove takes the copy out of its record. If the files cannot be dealt with, it reports why in the record.
func (v *volume) remove(ctx context.Context) error {
	// The watch may be behind a restore that has taken back the deletion.
	record, err := v.m.read(ctx, v.name)
	if errors.Is(err, errNoCopy) {
		return errPending
	}
	if err != nil {
		return err
	}
	if !record.Removable(v.m.cfg.Node) {
		return errPending
	}
	if err := v.dispose(ctx, record); err != nil {
		if reportErr := v.report(ctx, record, 0, "VolumeFailedDelete", err); reportErr != nil {
			return reportErr
		}
		return err
	}
	failpoint.Here(failpoint.DiskImageRemoved)
	next := record.DeepCopy()
	next.Spec.Copies = slices.DeleteFunc(next.Spec.Copies, func(c copies.Copy) bool { return c.Node == v.m.cfg.Node })
	return v.m.cfg.API.Update(ctx, next)
}

// dispose handles the files of a copy that its record gives up. It erases them, moves them to the trash, or keeps them as
// data without a record.
func (v *volume) dispose(ctx context.Context, record *copies.VolumeCopies) error {
	exists, err := v.hasImage()
	if err != nil {
		return err
	}
	marks, err := readMarkers(v.dir)
	if err != nil {
		return err
	}
	if !exists || marks[partial] {
		return v.erase(ctx)
	}
	spare, err := v.isSpare(ctx, record, marks)
	if err != nil {
		return err
	}
	if spare {
		return v.erase(ctx)
	}

	if err := v.takeOutOfService(ctx); err != nil {
		return err
	}
	if record.DeletionTimestamp != nil && v.holdsData(record, marks) {
		kept, err := v.m.cfg.Trash.Put(ctx, record)
		if err != nil {
			return err
		}
		if !kept {
			return v.erase(ctx)
		}
	}
	return v.mark(unclaimed)
}

// isSpare reports whether both the record and this node's own markers say that another node has the Retired copy's data.
// That node must still be in the cluster, because it may have been lost while this one was off.
func (v *volume) isSpare(ctx context.Context, record *copies.VolumeCopies, marks markers) (bool, error) {
	own := v.m.own(record)
	if own.State != copies.Retired || marks[unclaimed] {
		return false, nil
	}
	if record.Spec.Mirror == nil {
		peer := record.Spec.PeerOf(own.Node)
		if peer == nil || v.state.ID != own.ID || !v.isTwin(peer) {
			return false, nil
		}
		return v.m.servedElsewhere(ctx, record)
	}
	// An image with a higher ID was created after the record was saved. ID 0 means that the state was unreadable.
	if v.state.ID == 0 || v.state.ID > own.ID {
		return false, nil
	}
	if record.DeletionTimestamp != nil { // the replicas that have replaced this one go to the trash
		return true, nil
	}
	return v.m.servedElsewhere(ctx, record)
}

// servedElsewhere reports whether the record has a usable copy on another node that still exists.
func (m *Manager) servedElsewhere(ctx context.Context, record *copies.VolumeCopies) (bool, error) {
	for _, c := range record.Spec.Copies {
		if c.Node == m.cfg.Node || !record.Spec.Serves(c.Node) {
			continue
		}
		exists, err := m.cfg.HasNode(ctx, c.Node)
		if exists || err != nil {
			return exists, err
		}
	}
	return false, nil
}

// holdsData reports whether the image is the data that the user means when deleting the volume.
func (v *volume) holdsData(record *copies.VolumeCopies, marks markers) bool {
	own := v.m.own(record)
	switch {
	case own.State == copies.Current:
		return true
	case record.Spec.Mirror != nil:
		return own.State != copies.Retired && (own.Size > 0 || !marks[unclaimed])
	}
	// The volume was deleted right after a move, and the other node was the first to remove its copy.
	return own.State == copies.Retired && v.state.ID == own.ID && !marks[unclaimed] && (marks[leaving] || marks[received])
}

// clearForNewCopy makes sure that a copy which is not Current does not take over an image with other data. It erases an
// image that is known to be worthless, and fails for any other.
func (v *volume) clearForNewCopy(ctx context.Context, record *copies.VolumeCopies) error {
	own := v.m.own(record)
	exists, err := v.hasImage()
	if err != nil || own.State == copies.Current {
		return err
	}
	if !exists {
		return v.clearLeftovers(ctx, own)
	}
	marks, err := readMarkers(v.dir)
	if err != nil {
		return err
	}
	if marks[partial] && v.state.ID != own.ID {
		return v.erase(ctx)
	}
	if v.mayContinue(record, marks) {
		return nil
	}

	// The watch may be behind a restore, or behind the end of a move.
	latest, err := v.m.read(ctx, v.name)
	if errors.Is(err, errNoCopy) || err == nil && latest.ResourceVersion != record.ResourceVersion {
		return errPending
	}
	if err != nil {
		return err
	}
	if record.Spec.Mirror != nil {
		// The leader replaces a replica only while its peer is usable, or after an administrator has accepted the loss.
		if !marks[unclaimed] && v.state.ID > 0 && v.state.ID < own.ID {
			return v.erase(ctx)
		}
		if err := v.mark(unclaimed); err != nil {
			return err
		}
	}
	return fmt.Errorf("this node already has other data for the volume, which Holt does not overwrite; "+
		"to see it and the next steps, run: holt volume list --node %s", own.Node)
}

// clearLeftovers prepares for a new copy by removing what belonged to an image that is gone, because it was lost or its erasure
// was interrupted. With that image's metadata, DRBD would resync only the latest writes to the new, empty image.
func (v *volume) clearLeftovers(ctx context.Context, own *copies.Copy) error {
	if !own.IsNew() {
		return nil // the copy counts as lost, and its image may come back
	}
	entries, err := os.ReadDir(v.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(entries) == 0 && v.state.ID == 0 {
		return nil
	}
	return v.erase(ctx)
}

// mayContinue reports whether a copy that is not Current may use the existing image.
func (v *volume) mayContinue(record *copies.VolumeCopies, marks markers) bool {
	own := v.m.own(record)
	sameCopy := v.state.ID == own.ID
	if record.Spec.Mirror == nil {
		return sameCopy && !marks[unclaimed] && (marks[partial] || marks[received])
	}
	// The IDs in a record from a backup say nothing about the age of the data, so DRBD has to compare the replicas.
	return own.Size > 0 || !marks[unclaimed] && (sameCopy || record.Spec.Mirror.Restored)
}

// Erase removes a disk image that no record uses on this node. The caller has established that nobody needs its data.
func (m *Manager) Erase(ctx context.Context, name string) error {
	return m.withUnused(ctx, name, func(v *volume) error { return v.erase(ctx) })
}

// Rename gives another name to a disk image that has no record on this node. It fails if that name is taken.
func (m *Manager) Rename(ctx context.Context, name, to string) error {
	return m.withUnused(ctx, name, func(v *volume) error {
		if err := v.takeOutOfService(ctx); err != nil {
			return err
		}
		if err := unix.Renameat2(unix.AT_FDCWD, v.dir, unix.AT_FDCWD, m.Dir(to), unix.RENAME_NOREPLACE); err != nil {
			return fmt.Errorf("rename %s to %s: %w", v.dir, m.Dir(to), err)
		}
		v.state = state{}
		return datadir.Sync(m.cfg.Dir)
	})
}

// withUnused calls f while holding the turn of a disk image, unless a record has a copy on this node.
func (m *Manager) withUnused(ctx context.Context, name string, f func(*volume) error) error {
	m.mu.Lock()
	v := m.volumes[name]
	if v == nil { // somebody has put the files there while the agent was running
		v = m.add(name)
	}
	m.mu.Unlock()
	defer v.wake.raise()
	v.awaitRemovalOfRecord(ctx)
	_, err := inTurn(ctx, v, func() (struct{}, error) {
		marks, err := readMarkers(v.dir)
		if err != nil {
			return struct{}{}, err
		}
		_, record := m.find(name)
		own := m.own(record)
		blocksNewCopy := own != nil && own.IsNew() && marks[unclaimed]
		if own != nil && !blocksNewCopy {
			return struct{}{}, errors.New("a volume is using the disk image again")
		}
		return struct{}{}, f(v)
	})
	return err
}

// hasImage reports whether the image exists, and fails if it cannot tell.
func (v *volume) hasImage() (bool, error) {
	_, err := os.Lstat(v.image)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// takeOutOfService closes the copy and stops its replication. It fails while the copy is in use.
func (v *volume) takeOutOfService(ctx context.Context) error {
	if pods, holds := v.users(); pods+holds > 0 {
		return errors.New("the disk image cannot be removed while it is in use; delete the pods that use it")
	}
	if err := v.close(ctx); err != nil {
		return err
	}
	return v.drop(ctx)
}

// erase removes the copy's directory. It removes the image first, so that a crash cannot leave an image without the state
// and the markers that describe it.
func (v *volume) erase(ctx context.Context) error {
	if err := v.takeOutOfService(ctx); err != nil {
		return err
	}
	if _, err := os.Lstat(v.dir); errors.Is(err, fs.ErrNotExist) {
		v.state = state{}
		return nil
	}
	if err := removeFile(v.image); err != nil {
		return err
	}
	if err := datadir.Sync(v.dir); err != nil {
		return err
	}
	if err := os.RemoveAll(v.dir); err != nil {
		return err
	}
	v.state = state{}
	v.locked(func() { v.unsavedLeaving = "" })
	v.m.resized.raise()
	v.m.cfg.Log.Info("removed a disk image", "volume", v.name)
	return datadir.Sync(v.m.cfg.Dir)
}

// awaitRemovalOfRecord waits briefly if this node still has a record that the servers have dropped. That happens just after a
// restore, until the agent has listed the records again.
func (v *volume) awaitRemovalOfRecord(ctx context.Context) {
	const timeout = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		var cached *copies.VolumeCopies
		var changed <-chan struct{}
		v.locked(func() {
			cached = v.record
			changed = v.changed
		})
		if v.m.own(cached) == nil {
			return
		}
		if _, err := v.m.read(ctx, v.name); !errors.Is(err, errNoCopy) {
			return // the record is in use, or no server can say otherwise
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
