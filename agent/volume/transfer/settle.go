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

// Settle cleans up after the transfers that no request holds, such as after a restart. own has the node's local volumes.
func (s *Service) Settle(ctx context.Context, own []*corev1.PersistentVolume) error {
	entries, errs := os.ReadDir(filepath.Join(s.Dir, WorkDir))
	if errors.Is(errs, fs.ErrNotExist) {
		errs = nil
	}
	var open []subject
	for _, e := range entries {
		kind, name, _ := strings.Cut(e.Name(), ".")
		if name != "" {
			open = append(open, subject{transfer.Kind(kind), name})
		}
	}
	for _, pv := range own {
		if localvolume.MoveOf(pv).Active { // it has no work folder if the cluster's state was restored
			open = append(open, subject{transfer.Folder, pv.Name})
		}
	}
	for _, v := range open {
		if release, busy := s.hold(v.name, "a cleanup"); busy == nil {
			if err := s.settle(ctx, v); err != nil {
				errs = errors.Join(errs, fmt.Errorf("volume %s: %w", v.name, err))
			}
			release()
		}
	}
	return errs
}

// settle needs the volume's hold. It may be repeated, also after a crash at any point.
func (s *Service) settle(ctx context.Context, v subject) (err error) {
	done := true
	if v.kind == transfer.Folder {
		done, err = s.settleFolder(ctx, v)
	} else {
		err = s.settleImage(ctx, v)
	}
	if err != nil || !done || !exists(s.workDir(v)) {
		return err
	}
	if err := os.RemoveAll(s.workDir(v)); err != nil {
		return err
	}
	return datadir.Sync(filepath.Join(s.Dir, WorkDir))
}

// settleFolder is not done while this node is the target of an active move.
func (s *Service) settleFolder(ctx context.Context, v subject) (done bool, err error) {
	if err := os.RemoveAll(s.stagingOf(v)); err != nil {
		return false, err
	}
	pv, err := s.volume(ctx, v.name)
	m := localvolume.MoveOf(pv)
	folder := filepath.Join(s.Dir, v.name)
	switch {
	case err != nil && !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err):
		return false, err
	case localvolume.NodeOf(pv) == s.Node && m.Active:
		m.Active = false // this write changes the revision, so a late write of the command fails
		return true, s.API.Update(ctx, volumes, localvolume.WithMove(pv, m), "")
	case localvolume.NodeOf(pv) == s.Node, !exists(s.workDir(v)), !exists(folder):
		return true, nil
	case apierrors.IsNotFound(err), err == nil && m.From != s.Node && m.To != s.Node:
		s.Log.Warn("a move has left a folder whose volume is unknown; remove it if you do not need it", "folder", folder)
		return true, nil
	case err != nil:
		return false, fmt.Errorf("the folder %s stays; remove it if holt volume list shows the volume on another node: %w", folder, err)
	case m.Active && m.To == s.Node:
		return false, nil
	}
	return true, s.removeFolder(v.name)
}

func (s *Service) removeFolder(name string) error {
	folder := filepath.Join(s.Dir, name)
	if !exists(folder) {
		return nil
	}
	if err := checkNoMount(folder); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(folder), datadir.Sync(s.Dir))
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
	case !exists(s.stagingOf(v)) || !record.Spec.Serves(s.Node):
		return nil
	}
	// A killed import has left its files inside the volume.
	folder, release, err := s.Images.Hold(ctx, v.name, true)
	if err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(stagingBeside(folder)), release())
}
