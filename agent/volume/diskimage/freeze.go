package diskimage

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/testkit/failpoint"
)

// FIFREEZE and FITHAW.
const (
	freezeRequest = 0xc0045877
	thawRequest   = 0xc0045878
)

// guardScript thaws the directory $0 if its input ends without a line. That happens when the agent dies or executes another
// binary.
const guardScript = `trap '' HUP INT TERM; read -r line || exec fsfreeze --unfreeze "$0"`

// ErrFrozen means that another program has frozen the file system.
var ErrFrozen = errors.New("another program has frozen the file system")

// ErrStillFrozen means that WhileFrozen could not thaw the file system again. Writers stay blocked until Thaw succeeds.
var ErrStillFrozen = errors.New("the file system is still frozen")

// WhileFrozen freezes the file system at dir, so that it is consistent on its device, and calls f. Writers block until f
// returns. A guard process thaws the file system if the agent dies in the meantime. If the thaw fails and leaves the
// file system frozen, the error wraps ErrStillFrozen, and the caller must call Thaw later.
func WhileFrozen(dir string, f func() error) error {
	if err := requirePrograms("util-linux", "fsfreeze"); err != nil {
		return err
	}
	guard := exec.Command("/bin/sh", "-c", guardScript, dir)
	guard.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	input, err := guard.StdinPipe()
	if err != nil {
		return err
	}
	if err := guard.Start(); err != nil {
		return err
	}
	defer func() {
		// Dismiss the guard. It may have been killed, which is harmless because the agent has survived to do the thawing.
		_, _ = input.Write([]byte("\n"))
		_ = guard.Wait()
	}()
	if err := ioctl(dir, freezeRequest); err == unix.EBUSY {
		return ErrFrozen
	} else if err != nil {
		return fmt.Errorf("freeze %s: %w", dir, err)
	}
	failpoint.Here(failpoint.DiskImageFrozen)
	err = f() // thaw even if f fails
	thawErr := ioctl(dir, thawRequest)
	switch {
	case thawErr == nil:
		return err
	case errors.Is(thawErr, unix.EINVAL): // another program thawed it while f was running
		return errors.Join(err, fmt.Errorf("thaw %s: %w", dir, thawErr))
	}
	return errors.Join(err, fmt.Errorf("thaw %s: %w; %w", dir, thawErr, ErrStillFrozen))
}

// Thaw unfreezes the file system that is mounted at dir. It does nothing if the file system is not frozen.
func Thaw(dir string) error {
	err := ioctl(dir, thawRequest)
	if err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("thaw %s: %w", dir, err)
	}
	return nil
}

func ioctl(dir string, request uint) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetInt(int(f.Fd()), request, 0)
}
