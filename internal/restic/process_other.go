//go:build !linux

package restic

import (
	"errors"
	"os"
	"os/exec"
)

func runProcess(*exec.Cmd, func(int)) error { return errors.New("holt runs restic only on Linux") }

func bytesReadBy(int64) (read int64, isKnown bool) { return 0, false }

func isEmptyPipe(*os.File) bool { return true }
