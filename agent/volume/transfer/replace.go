package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/dirtree"
)

// replacedPrefix begins the name of the directory that is exchanged with a local volume's. The rest of the name is the inode of
// the volume's old directory. So even after a crash, the directory has the old data exactly if its name matches its own inode.
const replacedPrefix = "replaced-"

func replacedName(inode uint64) string { return fmt.Sprint(replacedPrefix, inode) }

func inodeOf(path string) (uint64, error) {
	var stat unix.Stat_t
	if err := unix.Lstat(path, &stat); err != nil {
		return 0, &fs.PathError{Op: "lstat", Path: path, Err: err}
	}
	return stat.Ino, nil
}

// replace exchanges the volume's directory with next in a single step. The old data of a local volume ends up in the work
// directory, where trashReplaced finds it. Any other old data ends up at next.
func (c content) replace(ctx context.Context, next string) error {
	isEmpty, err := c.empty(ctx)
	if err != nil {
		return err
	}
	if c.workDir == "" || isEmpty {
		return c.swapIn(next, unix.RENAME_EXCHANGE)
	}
	inode, err := inodeOf(c.path)
	if err != nil {
		return err
	}
	replaced := filepath.Join(c.workDir, replacedName(inode))
	// The volume still has this inode, so a directory of this name can only be left over from an attempt that failed.
	if err := dirtree.RemoveAll(replaced); err != nil {
		return err
	}
	if err := os.Rename(next, replaced); err != nil {
		return err
	}
	if err := datadir.Sync(c.workDir); err != nil {
		return err
	}
	return c.swapIn(replaced, unix.RENAME_EXCHANGE)
}

// trashReplaced puts the data that an import or a restore has replaced into the trash. Whatever it leaves in the work directory
// may be erased, unless it returns an error.
func (s *Service) trashReplaced(ctx context.Context, v subject) error {
	entries, err := os.ReadDir(s.workDir(v))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), replacedPrefix) {
			continue
		}
		dir := filepath.Join(s.workDir(v), e.Name())
		inode, err := inodeOf(dir)
		if err != nil {
			return err
		}
		if e.Name() != replacedName(inode) { // it is new data that never took the volume's place
			continue
		}
		label, err := s.labelOf(ctx, v.name)
		if err != nil {
			return err
		}
		if err := s.Inventory.PutReplaced(ctx, dir, label); err != nil {
			return fmt.Errorf("put the replaced data into the trash: %w", err)
		}
	}
	return nil
}

// labelOf returns the zero Label if the volume has been deleted or has left this node.
func (s *Service) labelOf(ctx context.Context, name string) (volumedata.Label, error) {
	pv, err := s.volume(ctx, name)
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return volumedata.Label{}, nil
	}
	if err != nil {
		return volumedata.Label{}, err
	}
	return volumedata.LabelOf(pv), nil
}
