package sized

import (
	"errors"
	"os"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// The methods in this file must be called while holding the volume's turn.

// whileFrozen is diskimage.WhileFrozen with a marker file, which stays for as long as the file system may need a thaw.
func (v *volume) whileFrozen(read func() error) error {
	// Otherwise a freeze that was left behind would look like another program's, and its marker would be removed.
	if err := v.thawIfLeftFrozen(); err != nil {
		return err
	}
	if err := os.WriteFile(v.file(frozenFile), nil, 0o600); err != nil {
		return err
	}
	err := diskimage.WhileFrozen(v.mountDir, read)
	if errors.Is(err, diskimage.ErrStillFrozen) {
		return err
	}
	// Remove the marker after any other failure, or the worker would thaw a file system that another program has frozen.
	return errors.Join(err, removeFile(v.file(frozenFile)))
}

// thawIfLeftFrozen thaws a file system that stayed frozen because a thaw failed, or because both the agent and its guard
// process were killed. If the marker cannot be checked, the next step tries again.
func (v *volume) thawIfLeftFrozen() error {
	if _, err := os.Stat(v.file(frozenFile)); err != nil {
		return nil
	}
	mounted, err := mounts.Check(v.mountDir)
	if err != nil {
		return err
	}
	if mounted {
		if err := diskimage.Thaw(v.mountDir); err != nil {
			return err
		}
	}
	_ = os.Remove(v.file(frozenFile)) // the next step tries again
	return nil
}
