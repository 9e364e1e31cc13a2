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

func become(program string, args []string) error {
	err := syscall.Exec(program, append([]string{"kubectl"}, args...), os.Environ())
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("start %s: %w; mount its directory without noexec", program, err)
	}
	return fmt.Errorf("start %s: %w; remove that file and try again", program, err)
}

// readable does not open the file, which may be a pipe.
func readable(file string) bool { return unix.Access(file, unix.R_OK) == nil }
