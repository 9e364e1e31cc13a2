package sized

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// The methods in this file must be called while holding the volume's turn.

// thawRequest is the ioctl FITHAW. It fails with EINVAL if the file system is not frozen.
const thawRequest = 0xc0045878

// whileFrozen is diskimage.WhileFrozen with a marker file, which stays for as long as the file system may need a thaw.
func (v *volume) whileFrozen(read func() error) error {
	// Otherwise a freeze that was left behind would look like another program's, and its marker would be removed.
	if err := v.thawIfLeftFrozen(); err != nil {
		return err
	}
	if err := os.WriteFile(v.file(frozenFile), nil, 0o600); err != nil {
		return err
	}
	wasFrozen := false
	var readErr error
	err := diskimage.WhileFrozen(v.mountDir, func() error {
		wasFrozen = true
		readErr = read()
		return nil
	})
	stillFrozen := wasFrozen && err != nil && !errors.Is(err, unix.EINVAL)
	if stillFrozen {
		return errors.Join(readErr, err)
	}
	// Remove the marker after any other failure, or the worker would thaw a file system that another program has frozen.
	removeErr := removeFile(v.file(frozenFile))
	switch {
	case removeErr != nil:
		return errors.Join(readErr, removeErr)
	case readErr != nil && err != nil:
		return errors.Join(readErr, err)
	case readErr != nil:
		return readErr
	}
	return err
}

// thawIfLeftFrozen thaws a file system that stayed frozen because a thaw failed, or because both the agent and its guard
// process were killed. If the marker cannot be checked, the next step tries again.
func (v *volume) thawIfLeftFrozen() error {
	if _, err := os.Stat(v.file(frozenFile)); err != nil {
		return nil
	}
	if mounts.At(v.mountDir) {
		if err := thaw(v.mountDir); err != nil {
			return fmt.Errorf("thaw %s: %w", v.mountDir, err)
		}
	}
	_ = os.Remove(v.file(frozenFile)) // the next step tries again
	return nil
}

// thaw is like diskimage.Thaw, but reports a failure.
func thaw(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := unix.IoctlSetInt(int(f.Fd()), thawRequest, 0); !errors.Is(err, unix.EINVAL) {
		return err
	}
	return nil
}
