package nodepaths

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/mounts"
)

// ReleasedLogs is the name in the data directory under which v0.1.0 and v0.2.0 kept the pods' logs.
const ReleasedLogs = "logs"

// inheritLogs makes PodLogs and ReleasedLogs the same directory. A shim holds its log directory open, so the directory can
// be renamed but not copied. Logs on another file system therefore stay there, and are bind-mounted at PodLogs. A path that
// sameFile cannot check counts as a different directory.
func (p Paths) inheritLogs(dataDir string, last Paths, log *slog.Logger) error {
	old := filepath.Join(dataDir, ReleasedLogs)
	if sameFile(old, p.PodLogs()) {
		return nil
	}
	var err error
	// Any error of Readlink is taken to mean that old is a directory, or is missing. If old cannot be cleared away for the
	// symlink, the bind mount below is the fallback.
	target, notLink := os.Readlink(old)
	switch {
	case notLink != nil:
		err = moveEntries(old, p.PodLogs())
	case target == last.PodLogs():
		err = os.Remove(old)
	default:
		err = errors.New("it is a symlink that Holt did not create")
	}
	if err == nil {
		return os.Symlink(p.PodLogs(), old)
	}
	log.Info("the pods' logs stay in the data directory, and are bind-mounted for log collectors", "dir", old, "at", p.PodLogs(), "error", err)
	if err := unix.Mount(old, p.PodLogs(), "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount %s at %s: %w", old, p.PodLogs(), err)
	}
	return nil
}

// moveEntries moves the entries of from into to, and removes from. It does not replace to, because collectors may be
// watching it. It stops at the first failure, and the entries moved so far stay in to.
func moveEntries(from, to string) error {
	entries, err := os.ReadDir(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return err
		}
	}
	return os.Remove(from)
}

// ReleaseLogs undoes what Open has done to Logs, after the pods' logs are removed. Directories with other files stay.
func (p Paths) ReleaseLogs(ctx context.Context, dataDir string) error {
	old := filepath.Join(dataDir, ReleasedLogs)
	var err error
	// If old is not a symlink or cannot be checked, it is left alone, unless it is the source of the bind mount.
	if target, _ := os.Readlink(old); target == p.PodLogs() { // Holt created no other link
		err = os.Remove(old)
	} else if sameFile(old, p.PodLogs()) {
		err = mounts.Detach(ctx, p.PodLogs())
	}
	if err != nil {
		return err
	}
	// Rmdir fails unless the directory is empty. Its errors are ignored, because such a directory must stay.
	_ = unix.Rmdir(p.PodLogs())
	if err := os.RemoveAll(filepath.Join(p.ContainerLogs(), Mark)); err != nil {
		return err
	}
	_ = unix.Rmdir(p.ContainerLogs())
	if p.Logs == (Paths{}).OrBelow(dataDir).Logs {
		_ = unix.Rmdir(p.Logs)
	}
	return nil
}
