//go:build unix

package bundled

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ProgramSuffix ends the file name of a program on this system.
const ProgramSuffix = ""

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
