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

// guardScript thaws the folder $0 if its input ends without a line. That happens when the agent dies or executes another binary.
const guardScript = `trap '' HUP INT TERM; read -r line || exec fsfreeze --unfreeze "$0"`

// ErrFrozen means that another program has frozen the file system.
var ErrFrozen = errors.New("another program has frozen the file system")

// WhileFrozen calls f while the file system at dir is consistent on its device. Writers wait meanwhile.
func WhileFrozen(dir string, f func() error) error {
	if err := need("util-linux", "fsfreeze"); err != nil {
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
		_, _ = input.Write([]byte("\n")) // the guard may have been killed
		_ = guard.Wait()
	}()
	if err := ioctl(dir, freezeRequest); err == unix.EBUSY {
		return ErrFrozen
	} else if err != nil {
		return fmt.Errorf("freeze %s: %w", dir, err)
	}
	failpoint.Here(failpoint.DiskImageFrozen)
	err = f()
	if thawErr := ioctl(dir, thawRequest); thawErr != nil { // with EINVAL, another program has let the writers go on
		return errors.Join(err, fmt.Errorf("thaw %s: %w", dir, thawErr))
	}
	return err
}

// Thaw lets the writers of the file system that is mounted at dir go on. It may be frozen or not.
func Thaw(dir string) { _ = ioctl(dir, thawRequest) }

func ioctl(dir string, request uint) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetInt(int(f.Fd()), request, 0)
}
