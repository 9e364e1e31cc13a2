//go:build !linux

package restic

import (
	"errors"
	"os/exec"
)

func runProcess(*exec.Cmd) error { return errors.New("holt runs restic only on Linux") }
