package transfer

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/volumearchive"
)

// content is an open volume.
type content struct {
	path    string
	block   bool   // path is a block device or a disk image, not a directory
	staging string // a free name on the directory's file system, which only root can reach
	// workDir is where the old data of a local volume waits for the trash. It is empty if replaced data is erased.
	workDir string
	release func() error
}

// open opens a held volume, if no pod uses it.
func (s *Service) open(ctx context.Context, v subject, write bool) (content, error) {
	if err := s.checkUnused(ctx, v.name, nil); err != nil {
		return content{}, err
	}
	return s.openUnused(ctx, v, write)
}

// openUnused is like open, for a caller that has checked that no pod uses the volume.
func (s *Service) openUnused(ctx context.Context, v subject, write bool) (content, error) {
	if v.kind == transfer.Directory {
		pv, err := s.ownLocalVolume(ctx, v.name)
		if err != nil {
			return content{}, err
		}
		if err := s.prepareForWrites(v); err != nil {
			return content{}, err
		}
		return content{path: pv.Spec.Local.Path, staging: s.stagingOf(v), workDir: s.workDir(v), release: func() error { return nil }}, nil
	}
	record, err := s.placedRecord(ctx, v.name)
	if err != nil {
		return content{}, err
	}
	if record.Spec.Arriving() != nil {
		return content{}, transfer.Conflictf("the volume is being moved; try again after the move")
	}
	path, release, err := s.Images.Hold(ctx, v.name, write)
	if err != nil {
		return content{}, err
	}
	if err := s.prepareForWrites(v); err != nil {
		return content{}, errors.Join(err, release())
	}
	return content{path: path, block: record.Spec.FSType == "", staging: stagingBeside(path), release: release}, nil
}

// placedRecord returns the record of a disk image, unless a restore has pointed it to a copy that may be outdated.
func (s *Service) placedRecord(ctx context.Context, name string) (*copies.VolumeCopies, error) {
	record, err := s.record(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := volumedata.CheckNotMisplaced(record); err != nil {
		return nil, transfer.Conflictf("%v", err)
	}
	return record, nil
}

func (s *Service) stagingOf(v subject) string { return filepath.Join(s.workDir(v), "staging") }

func stagingBeside(dir string) string { return filepath.Join(filepath.Dir(dir), WorkDir) }

// placedLocalVolume returns a PersistentVolume whose directory belongs on this node, and is staying there.
func (s *Service) placedLocalVolume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv, err := s.volume(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case localvolume.NodeOf(pv) != s.Node || pv.Spec.Local.Path != filepath.Join(s.Dir, name):
		return nil, transfer.Conflictf("volume %s is not a directory in %s on node %s", name, s.Dir, s.Node)
	case pv.DeletionTimestamp != nil && len(pv.Finalizers) <= 1:
		return nil, transfer.Conflictf("volume %s is being deleted", name)
	case localvolume.MoveOf(pv).Active:
		return nil, transfer.Conflictf("the volume is being moved; try again after the move")
	}
	if err := volumedata.CheckNotMisplaced(pv); err != nil {
		return nil, transfer.Conflictf("%v", err)
	}
	return pv, nil
}

// ownLocalVolume is like placedLocalVolume, but creates the directory if no pod has used the volume yet.
func (s *Service) ownLocalVolume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv, err := s.placedLocalVolume(ctx, name)
	if err != nil {
		return nil, err
	}
	update := func(ctx context.Context, next *corev1.PersistentVolume) error {
		pv = next // return the updated revision
		return s.API.Update(ctx, volumes, next, "")
	}
	dirs := volume.LocalDirs{Dir: s.Dir, Node: s.Node, Update: update}
	if err := dirs.Make(ctx, pv); err != nil {
		return nil, err
	}
	return pv, s.checkDirExists(pv)
}

func (s *Service) checkDirExists(pv *corev1.PersistentVolume) error {
	if !exists(pv.Spec.Local.Path) { // a path that cannot be examined counts as existing, and fails when it is used
		return transfer.Conflictf("the directory %s is missing on node %s; run holt volume list to see whether another node has the data",
			pv.Spec.Local.Path, s.Node)
	}
	return nil
}

func (c content) writeArchive(w io.Writer) error {
	if !c.block {
		return volumearchive.WriteDir(w, c.path)
	}
	f, err := os.Open(c.path)
	if err != nil {
		return err
	}
	defer f.Close()
	return volumearchive.WriteImage(w, f)
}

// checkPaths rejects a directory whose paths are too long for an archive, before any data is sent.
func (c content) checkPaths(ctx context.Context) error {
	if c.block {
		return nil
	}
	err := volumearchive.CheckDir(ctx, c.path)
	if errors.Is(err, volumearchive.ErrPathTooLong) {
		return transfer.Conflictf("%v", err)
	}
	return nil // writeArchive runs into any other error too, and reports it
}

// bytes estimates the disk space that a directory takes. It returns zero for a block volume.
func (c content) bytes(ctx context.Context) int64 {
	if c.block {
		return 0
	}
	return volume.DiskUsage(ctx, c.path)
}

func (c content) empty(ctx context.Context) (bool, error) {
	f, err := os.Open(c.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if c.block {
		return volumearchive.Blank(ctx, f)
	}
	_, err = f.Readdirnames(1)
	if err == io.EOF {
		return true, nil
	}
	return false, err
}

// exists returns false only if the path is certainly missing. After any other error, it returns true.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
