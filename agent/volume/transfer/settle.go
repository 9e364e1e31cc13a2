package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/dirtree"
)

// Settle cleans up after transfers whose requests are gone, for example after a restart. own and records list the node's
// volumes. A volume that fails does not stop the others, and the error lists every failure.
func (s *Service) Settle(ctx context.Context, own []*corev1.PersistentVolume, records []*copies.VolumeCopies) error {
	entries, errs := os.ReadDir(filepath.Join(s.Dir, WorkDir))
	if errors.Is(errs, fs.ErrNotExist) {
		errs = nil
	}
	var unsettled []subject
	for _, e := range entries {
		kind, name, _ := strings.Cut(e.Name(), ".")
		if name != "" {
			unsettled = append(unsettled, subject{transfer.Kind(kind), name})
		}
	}
	for v := range s.unsaved.Range {
		unsettled = append(unsettled, v.(subject))
	}
	// A move has no work directory if it comes from a backup.
	for _, pv := range own {
		if localvolume.MoveOf(pv).Active {
			unsettled = append(unsettled, subject{transfer.Directory, pv.Name})
		}
	}
	for _, record := range records {
		if record.Spec.Arriving() != nil && record.Spec.Serves(s.Node) && record.DeletionTimestamp == nil {
			unsettled = append(unsettled, subject{transfer.Image, record.Name})
		}
	}
	for _, v := range unsettled {
		release, err := s.Hold(v.name, "a cleanup")
		if err != nil {
			continue // a request holds the volume, and cleans up by itself
		}
		if err := s.settle(ctx, v); err != nil {
			errs = errors.Join(errs, fmt.Errorf("volume %s: %w", v.name, err))
		}
		release()
	}
	return errors.Join(errs, s.settleRestores(ctx))
}

// settle cleans up after a transfer, and then removes its work directory. The caller must hold the volume. It is safe to
// repeat, even after a crash at any point.
func (s *Service) settle(ctx context.Context, v subject) (err error) {
	done := true
	if v.kind == transfer.Directory {
		done, err = s.settleDir(ctx, v)
	} else {
		err = s.settleImage(ctx, v)
	}
	if err != nil || !done {
		return err
	}
	s.unsaved.Delete(v)
	// A work directory that cannot be examined counts as existing, so RemoveAll reports the problem.
	if !exists(s.workDir(v)) {
		return nil
	}
	if err := dirtree.RemoveAll(s.workDir(v)); err != nil {
		return err
	}
	return datadir.Sync(filepath.Join(s.Dir, WorkDir))
}

// settleDir cleans up after the transfer of a local volume. It puts replaced data into the trash, cancels an unfinished move
// away from this node, and removes a directory that a move has made redundant.
// done is false while this node is the target of an active move.
func (s *Service) settleDir(ctx context.Context, v subject) (done bool, err error) {
	if err := dirtree.RemoveAll(s.stagingOf(v)); err != nil {
		return false, err
	}
	if err := s.trashReplaced(ctx, v); err != nil {
		return false, err
	}
	begun, err := s.begunMove(v)
	if err != nil {
		return false, err
	}
	pv, err := s.volume(ctx, v.name)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return true, nil // the directory stays, as data without a record
	}
	if err != nil {
		return false, err
	}

	m := localvolume.MoveOf(pv)
	switch {
	case localvolume.NodeOf(pv) == s.Node && m.Active:
		_, statErr := os.Stat(filepath.Join(s.Dir, v.name))
		m.Kept = statErr == nil // it is gone if the move was finished, and a restore has brought back its middle
		m.Active = false        // this write changes the revision, so a late write of the command fails
		return true, s.API.Update(ctx, volumes, localvolume.WithMove(pv, m), "")
	case localvolume.NodeOf(pv) == s.Node, begun.ID == "":
		return true, nil
	case begun.ID == m.ID && m.Active:
		return false, nil
	}
	movedAway := begun.From == s.Node && begun.ID == m.ID && localvolume.NodeOf(pv) == m.To
	wasCanceled := begun.ID == m.ID && m.Kept || begun.ID == m.Supersedes
	stayedAtSource := begun.To == s.Node && wasCanceled && localvolume.NodeOf(pv) == begun.From
	if !movedAway && !stayedAtSource {
		return true, nil
	}
	// The other node may have been lost while this one was off, and this directory is then all that is left.
	otherExists, err := s.HasNode(ctx, localvolume.NodeOf(pv))
	if err != nil || !otherExists {
		return true, err
	}
	return true, volume.LocalDirs{Dir: s.Dir}.Remove(v.name)
}

func (s *Service) settleImage(ctx context.Context, v subject) error {
	record, err := s.record(ctx, v.name)
	switch {
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err): // the node has no copy
		return nil
	case err != nil:
		return err
	case record.Spec.CancelMove(s.Node):
		return s.Images.KeepImage(ctx, v.name, func() error { return s.API.Update(ctx, copies.Resource, record, "") })
	// A marker that cannot be examined counts as existing. That is safe, because only an import's own files are removed.
	case !exists(s.stagingOf(v)) || !record.Spec.Serves(s.Node):
		return nil
	}
	// A killed import has left its files inside the volume.
	dir, release, err := s.Images.Hold(ctx, v.name, true)
	if err != nil {
		return err
	}
	removeErr := dirtree.RemoveAll(stagingBeside(dir))
	return errors.Join(removeErr, release())
}
