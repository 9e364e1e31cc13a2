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

	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// Settle cleans up after transfers whose requests are gone, for example after a restart. own lists the node's local volumes.
// A volume that fails does not stop the others, and the error lists every failure.
func (s *Service) Settle(ctx context.Context, own []*corev1.PersistentVolume) error {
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
	for _, pv := range own {
		if localvolume.MoveOf(pv).Active { // it has no work directory if the cluster's state was restored
			unsettled = append(unsettled, subject{transfer.Directory, pv.Name})
		}
	}
	for _, v := range unsettled {
		release, err := s.hold(v.name, "a cleanup")
		if err != nil {
			continue // a request holds the volume, and cleans up by itself
		}
		if err := s.settle(ctx, v); err != nil {
			errs = errors.Join(errs, fmt.Errorf("volume %s: %w", v.name, err))
		}
		release()
	}
	return errs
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
	// A work directory that cannot be examined counts as existing, so RemoveAll reports the problem.
	if err != nil || !done || !exists(s.workDir(v)) {
		return err
	}
	if err := os.RemoveAll(s.workDir(v)); err != nil {
		return err
	}
	return datadir.Sync(filepath.Join(s.Dir, WorkDir))
}

// settleDir cleans up after the transfer of a local volume. It cancels an unfinished move away from this node, and removes
// the directory if the volume is on another node. done is false while this node is the target of an active move.
// If it returns an error, done is meaningless.
func (s *Service) settleDir(ctx context.Context, v subject) (done bool, err error) {
	if err := os.RemoveAll(s.stagingOf(v)); err != nil {
		return false, err
	}
	begun, err := s.hasWorkDir(v)
	if err != nil {
		return false, err
	}
	// After NotFound or Forbidden, pv is empty, and the directory is never removed. Any other error is returned immediately.
	pv, err := s.volume(ctx, v.name)
	m := localvolume.MoveOf(pv)
	dir := filepath.Join(s.Dir, v.name)
	switch {
	case err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err):
		return false, err
	case localvolume.NodeOf(pv) == s.Node && m.Active:
		m.Active = false // this write changes the revision, so a late write of the command fails
		return true, s.API.Update(ctx, volumes, localvolume.WithMove(pv, m), "")
	case localvolume.NodeOf(pv) == s.Node, !begun, !exists(dir): // exists is false only if dir is certainly missing
		return true, nil
	case apierrors.IsNotFound(err), err == nil && m.From != s.Node && m.To != s.Node:
		s.Log.Warn("a volume move left behind a directory that does not belong to any known volume; keep it unless you are sure that it is not the only copy of the data", "dir", dir)
		return true, nil
	case err != nil:
		return false, fmt.Errorf("the directory %s was kept; remove it if holt volume list shows the volume on another node: %w", dir, err)
	case m.Active && m.To == s.Node:
		return false, nil
	}
	return true, s.removeDir(v.name)
}

func (s *Service) removeDir(name string) error {
	dir := filepath.Join(s.Dir, name)
	if !exists(dir) { // a path that cannot be examined counts as existing, so checkNoMount reports the problem
		return nil
	}
	if err := checkNoMount(dir); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return datadir.Sync(s.Dir)
}

func (s *Service) settleImage(ctx context.Context, v subject) error {
	record, err := s.record(ctx, v.name)
	switch {
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err): // the node has no copy
		return nil
	case err != nil:
		return err
	case record.Spec.CancelMove(s.Node):
		return s.API.Update(ctx, copies.Resource, record, "")
	// A marker that cannot be examined counts as existing. That is safe, because only an import's own files are removed.
	case !exists(s.stagingOf(v)) || !record.Spec.Serves(s.Node):
		return nil
	}
	// A killed import has left its files inside the volume.
	dir, release, err := s.Images.Hold(ctx, v.name, true)
	if err != nil {
		return err
	}
	removeErr := os.RemoveAll(stagingBeside(dir))
	return errors.Join(removeErr, release())
}
