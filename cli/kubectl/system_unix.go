//go:build unix

package kubectl

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

const programSuffix = ""

func become(program string, args []string) error {
	err := syscall.Exec(program, append([]string{"kubectl"}, args...), os.Environ())
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("start %s: %w; mount its directory without noexec", program, err)
	}
	return fmt.Errorf("start %s: %w; remove that file and try again", program, err)
}

// readable does not open the file, which may be a pipe.
func readable(file string) bool { return unix.Access(file, unix.R_OK) == nil }

// lockDir waits for a lock that lasts until the file is closed.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", dir, err), f.Close())
	}
	return f, nil
}
