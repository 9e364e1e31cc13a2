package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/agent/volume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/dirtree"
	"github.com/holt-project/holt/internal/volumearchive"
)

// export streams an archive of the volume. Once the response has begun, an error is sent at the end of the stream instead of
// being returned.
func (s *Service) export(w http.ResponseWriter, r *http.Request, v subject) error {
	c, err := s.open(r.Context(), v, false)
	if err != nil {
		return err
	}
	if err := c.checkPaths(r.Context()); err != nil {
		return errors.Join(err, c.release())
	}
	// out is usable even after an error. Each failure from here on is passed to End, and the volume is always released.
	// c.bytes is only an estimate, and leaves out the files that it cannot examine.
	out, err := transfer.NewSender(w, transfer.Info{Bytes: c.bytes(r.Context())})
	if err == nil {
		err = c.writeArchive(out)
	}
	releaseErr := c.release()
	_ = out.End(errors.Join(err, releaseErr)) // if this fails, the command notices the broken stream
	return nil
}

// importArchive fills the volume from the request's archive. Whether or not it fails, Serve removes the work directory.
func (s *Service) importArchive(_ http.ResponseWriter, r *http.Request, v subject) (err error) {
	ctx := r.Context()
	query := r.URL.Query()
	c, err := s.open(ctx, v, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.releaseAfterWriting()) }()
	if query.Get("overwrite") != "true" {
		if empty, err := c.empty(ctx); err != nil {
			return err
		} else if !empty {
			return transfer.Conflictf("the volume already contains data; pass --overwrite to replace all of it")
		}
	}
	if query.Get("check") == "true" {
		return nil
	}
	if c.block {
		return c.fill(ctx, r.Body)
	}
	return s.whileStaging(v, c, func() error {
		if v.kind == transfer.Directory {
			return s.fillLocal(ctx, c, r.Body)
		}
		return c.fill(ctx, r.Body)
	})
}

// releaseAfterWriting does not wrap the error, because a Conflict would say that nothing was written.
func (c content) releaseAfterWriting() error {
	if err := c.release(); err != nil {
		return fmt.Errorf("closing the volume: %v", err)
	}
	return nil
}

// whileStaging calls fill, which may use the content's staging directory. If the agent is killed, settle removes that.
func (s *Service) whileStaging(v subject, c content, fill func() error) error {
	if err := checkNoMount(c.path); err != nil {
		return err
	}
	if err := s.begin(v); err != nil {
		return err
	}
	if v.kind == transfer.Directory {
		return fill()
	}
	// The empty directory tells a restarted agent to look inside the volume.
	if err := os.MkdirAll(s.stagingOf(v), 0o700); err != nil {
		return err
	}
	if err := datadir.Sync(s.workDir(v)); err != nil {
		return err
	}
	defer func() {
		if !exists(c.staging) { // exists is true if it cannot tell, so the marker then stays
			_ = os.Remove(s.stagingOf(v)) // if this fails, settle merely opens the volume once more
		}
	}()
	return fill()
}

// fill replaces the volume's content with the archive's. A directory need not exist yet, and is unchanged if the extraction
// fails.
// A block volume is written in place, so an error may leave it partly overwritten.
func (c content) fill(ctx context.Context, archive io.Reader) error {
	in, err := volumearchive.NewReader(archive)
	if err != nil {
		return transfer.Conflictf("%s", explainArchiveError(err))
	}
	if c.block {
		f, err := os.OpenFile(c.path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		extractErr := in.ExtractImage(ctx, f)
		if errors.Is(extractErr, volumearchive.ErrTooLarge) || errors.Is(extractErr, volumearchive.ErrWrongMode) {
			extractErr = transfer.Conflictf("%v", extractErr)
		} else if errors.Is(extractErr, volumearchive.ErrDamaged) {
			// This is not a Conflict, which would tell the command that the volume is unchanged.
			extractErr = apierrors.NewBadRequest(explainArchiveError(extractErr))
		}
		return errors.Join(extractErr, f.Close())
	}
	next := filepath.Join(c.staging, "content")
	if err := dirtree.RemoveAll(c.staging); err != nil {
		return err
	}
	if err := os.MkdirAll(next, 0o700); err != nil {
		return err
	}
	defer dirtree.RemoveAll(c.staging) // if this fails, settle removes it later
	// A plain tar file may have no entry for the root. If Stat fails, the directory is taken to be missing. Should it exist
	// after all, RENAME_NOREPLACE makes the rename fail.
	var old unix.Stat_t
	renameFlags := uint(unix.RENAME_NOREPLACE)
	if unix.Stat(c.path, &old) == nil {
		renameFlags = unix.RENAME_EXCHANGE
		if err := os.Chown(next, int(old.Uid), int(old.Gid)); err != nil {
			return err
		}
		if err := unix.Chmod(next, old.Mode&0o7777); err != nil {
			return fmt.Errorf("chmod %s: %w", next, err)
		}
	}
	if err := in.ExtractDir(ctx, next); errors.Is(err, unix.ENOSPC) {
		return transfer.Conflictf("%v; the old and new data must both fit during an import, so free up space or use a larger PVC", err)
	} else if err != nil {
		return transfer.Conflictf("%s", explainArchiveError(err))
	}
	if renameFlags == unix.RENAME_EXCHANGE {
		return c.replace(ctx, next)
	}
	return c.swapIn(next, renameFlags)
}

// swapIn durably puts the directory next in the place of the volume's directory.
func (c content) swapIn(next string, renameFlags uint) error {
	if err := unix.Renameat2(unix.AT_FDCWD, next, unix.AT_FDCWD, c.path, renameFlags); err != nil {
		return fmt.Errorf("rename %s to %s: %w", next, c.path, err)
	}
	if err := datadir.Sync(filepath.Dir(c.path)); err != nil {
		return err
	}
	return datadir.Sync(filepath.Dir(next))
}

// explainArchiveError adds the next step to the error of a damaged archive.
func explainArchiveError(err error) string {
	if errors.Is(err, volumearchive.ErrDamaged) {
		return err.Error() + "; copy or export the archive again, and repeat the command"
	}
	return err.Error()
}

// checkNoMount is volume.CheckNoMount with an error that tells the command that nothing was changed.
func checkNoMount(dir string) error {
	err := volume.CheckNoMount(dir)
	if errors.Is(err, volume.ErrMountInside) {
		return transfer.Conflictf("%v", err)
	}
	return err
}
