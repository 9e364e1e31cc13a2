package serverdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/holt-project/holt/internal/pki"
)

// HasNoData reports whether the data directory is known to lack a certificate, state and an unfinished restore. If one of
// them cannot be examined, it returns false, and the step that reads it reports the error.
func (d Dir) HasNoData() bool {
	if _, err := pki.LoadIdentity(d.Identity()); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	if _, err := os.Lstat(d.UnfinishedRaft()); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	return d.CheckNoState() == nil
}

// CheckNoState fails if Raft has used the data directory, or if that cannot be determined. Creating a new cluster in such a
// directory would overwrite its gossip key and its address ranges.
func (d Dir) CheckNoState() error {
	entries, err := os.ReadDir(d.Raft())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("check for existing cluster state: %w", err)
	}
	if len(entries) > 0 {
		return fmt.Errorf("%s contains cluster state, but there is no certificate in %s: put that directory back, "+
			"start with --join and a token if another server is running, or restore a backup into another --data-dir; do not "+
			"delete %[1]s, which may be the only copy", d, d.Identity())
	}
	return nil
}

// CheckRestoreFinished keeps a server from creating an empty cluster where a restore was interrupted.
func (d Dir) CheckRestoreFinished() error {
	_, err := os.Lstat(d.UnfinishedRaft())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check for an interrupted restore: %w", err)
	}
	return fmt.Errorf("the restore into %s was interrupted: run holt server restore again, or repeat the command that had --restore", d)
}
