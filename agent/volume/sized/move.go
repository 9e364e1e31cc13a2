package sized

import (
	"context"
	"errors"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
)

// This file has the parts that the source and the target play in the move of a volume that is not replicated.

var errNotMovable = errors.New("the volume is replicated, or this node's copy has been replaced or deleted")

// SendImage calls send with the disk image of the Current copy, which is neither mounted nor grown meanwhile.
func (m *Manager) SendImage(ctx context.Context, name string, send func(file string) error) error {
	check := func(v *volume, record *copies.VolumeCopies) error {
		if record.Spec.Mirror != nil || m.obsolete(record) {
			return errNotMovable
		}
		return v.checkServes(record)
	}
	var source *volume
	var target *copies.Copy
	file, release, err := m.hold(ctx, name, holdImage, check, func(v *volume, record *copies.VolumeCopies) (string, error) {
		source = v
		target = record.Spec.Arriving()
		return v.image, nil
	})
	if err != nil {
		return err
	}
	sendErr := send(file)
	if sendErr == nil && target != nil {
		source.markLeaving(target)
	}
	return errors.Join(sendErr, release())
}

// ReceiveImage calls fill with the empty disk image of the Joining copy. If fill succeeds, the image counts as complete.
func (m *Manager) ReceiveImage(ctx context.Context, name string, fill func(file string) error) error {
	check := func(v *volume, record *copies.VolumeCopies) error {
		if record.Spec.Mirror != nil || m.own(record).State != copies.Joining || record.Spec.PeerOf(m.cfg.Node) == nil {
			return errNotMovable
		}
		if err := v.checkCreated(record); err != nil {
			return err
		}
		marks, err := readMarkers(v.dir)
		if err == nil && !marks[partial] {
			return errors.New("this node's disk image already has data, which a move does not overwrite; see holt volume list")
		}
		return err
	}
	var target *volume
	var source *copies.Copy
	file, release, err := m.hold(ctx, name, holdImage, check, func(v *volume, record *copies.VolumeCopies) (string, error) {
		target = v
		source = record.Spec.PeerOf(m.cfg.Node)
		return v.image, nil
	})
	if err != nil {
		return err
	}
	err = fill(file)
	if err == nil {
		err = target.markComplete(source)
	}
	return errors.Join(err, release())
}

// markComplete replaces the marker partial with received. After a crash in between, the image still counts as partial, and
// the move has not been finished.
func (v *volume) markComplete(source *copies.Copy) error {
	if err := v.markTwin(received, source); err != nil {
		return err
	}
	return v.unmark(partial)
}

// KeepImage calls cancel, which cancels a move away from this node, but only if the node still has its disk image. A
// cancellation lets the target erase its copy. After a restore from the middle of a move, that copy may be the only one.
func (m *Manager) KeepImage(ctx context.Context, name string, cancel func() error) error {
	_, err := m.withRecord(ctx, name, func(v *volume, record *copies.VolumeCopies) (string, error) {
		if _, err := v.imageSize(record); err != nil {
			return "", err
		}
		if err := cancel(); err != nil {
			return "", err
		}
		return "", v.unmark(leaving)
	})
	return err
}
