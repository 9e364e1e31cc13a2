//go:build !linux

package datadir

import (
	"errors"
	"os"
)

// Preallocate fails with errors.ErrUnsupported, because servers run only on Linux.
func Preallocate(*os.File, int64, int64) error { return errors.ErrUnsupported }

// Allocated fails with errors.ErrUnsupported, like Preallocate.
func Allocated(*os.File) (int64, error) { return 0, errors.ErrUnsupported }
