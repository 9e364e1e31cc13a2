package transfer

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/volumearchive"
)

// content is an open volume.
type content struct {
	path    string
	block   bool   // path is a block device or a disk image, not a directory
	staging string // a free name on the directory's file system, which only root can reach
	release func() error
}

// open opens a held volume, if no pod uses it. After an error nothing is open, and the content must not be used or
// released.
func (s *Service) open(ctx context.Context, v subject, write bool) (content, error) {
	if err := s.checkUnused(ctx, v.name); err != nil {
		return content{}, err
	}
	if v.kind == transfer.Directory {
		pv, err := s.ownLocalVolume(ctx, v.name)
		if err != nil {
			return content{}, err
		}
		return content{path: pv.Spec.Local.Path, staging: s.stagingOf(v), release: func() error { return nil }}, nil
	}
	record, err := s.record(ctx, v.name)
	if err != nil {
		return content{}, err
	}
	if record.Spec.Arriving() != nil {
		return content{}, conflictf("the volume is being moved; try again after the move")
	}
	path, release, err := s.Images.Hold(ctx, v.name, write)
	if err != nil {
		return content{}, err
	}
	return content{path, record.Spec.FSType == "", stagingBeside(path), release}, nil
}

func (s *Service) stagingOf(v subject) string { return filepath.Join(s.workDir(v), "staging") }

func stagingBeside(dir string) string { return filepath.Join(filepath.Dir(dir), WorkDir) }

// ownLocalVolume returns a PersistentVolume whose directory is on this node. It creates the directory if no pod has used
// the volume yet.
func (s *Service) ownLocalVolume(ctx context.Context, name string) (*corev1.PersistentVolume, error) {
	pv, err := s.volume(ctx, name)
	switch {
	case err != nil:
		return nil, err
	case localvolume.NodeOf(pv) != s.Node || pv.Spec.Local.Path != filepath.Join(s.Dir, name):
		return nil, conflictf("volume %s is not a directory in %s on node %s", name, s.Dir, s.Node)
	case pv.DeletionTimestamp != nil && len(pv.Finalizers) <= 1:
		return nil, conflictf("volume %s is being deleted", name)
	case localvolume.MoveOf(pv).Active:
		return nil, conflictf("the volume is being moved; try again after the move")
	}

	update := func(ctx context.Context, next *corev1.PersistentVolume) error {
		pv = next // return the updated revision
		return s.API.Update(ctx, volumes, next, "")
	}
	dirs := volume.LocalDirs{Dir: s.Dir, Node: s.Node, Update: update}
	if err := dirs.Make(ctx, pv); err != nil {
		return nil, err
	}
	if !exists(pv.Spec.Local.Path) { // a path that cannot be examined counts as existing, and fails when it is used
		return nil, conflictf("the directory %s is missing on node %s; if you restored a cluster backup from before the volume was moved, "+
			"the files may be on the node that it was moved to, so restore a newer cluster backup to point the claim there again; "+
			"otherwise import a backup of the volume into a new claim", pv.Spec.Local.Path, s.Node)
	}
	return pv, nil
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

// bytes estimates the disk space that a directory takes. It returns zero for a block volume. Files that cannot be examined
// are left out, and if ctx is canceled, it returns the sum so far.
func (c content) bytes(ctx context.Context) (sum int64) {
	if c.block {
		return 0
	}
	linked := map[uint64]bool{}
	_ = filepath.WalkDir(c.path, func(_ string, d fs.DirEntry, err error) error { // writing the archive reports each error
		if err != nil {
			return nil
		}
		if info, err := d.Info(); err == nil {
			st := info.Sys().(*syscall.Stat_t)
			if !linked[st.Ino] {
				sum += st.Blocks * 512
			}
			if st.Nlink > 1 && !d.IsDir() {
				linked[st.Ino] = true
			}
		}
		return ctx.Err()
	})
	return sum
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
