package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// memswLimit is v1's limit of memory and swap together. The kernel keeps it at or above the limit of memory.
const memswLimit = "memory.memsw.limit_in_bytes"

// WithoutSwap calls setLimits, which may create the group and change its memory limit. It then disables swap for the group,
// even if setLimits failed. It is not an error if the kernel has no swap accounting. On v1 it first lifts the swap limit,
// and if that fails, it returns without calling setLimits. Otherwise the errors of all steps are returned together.
func (g *Group) WithoutSwap(setLimits func() error) error {
	dir, v2, ok := g.dirOf("memory")
	if !ok {
		return setLimits()
	}
	if v2 {
		err := setLimits()
		return errors.Join(err, writeIfPresent(dir, "memory.swap.max", "0"))
	}
	if err := writeIfPresent(dir, memswLimit, "-1"); err != nil { // otherwise the memory limit could not be raised
		return err
	}
	err := setLimits()
	limit, readErr := kernelfile.Read(filepath.Join(dir, "memory.limit_in_bytes"))
	if readErr != nil {
		return errors.Join(err, ignoreGone(readErr))
	}
	// With swappiness 0 a group at its limit does not swap, even if the kernel has no swap accounting.
	return errors.Join(err, writeIfPresent(dir, "memory.swappiness", "0"), writeIfPresent(dir, memswLimit, string(limit)))
}

// ForbidSwap creates a group and disables swap for it, and for the groups that are later created below it.
func ForbidSwap(g *Group) error {
	return g.WithoutSwap(func() error {
		_, _, err := createWithController(g, "memory", "memory")
		return err
	})
}

// writeIfPresent writes a control file. A missing file or group is not an error.
func writeIfPresent(dir, name, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0)
	if err == nil {
		_, err = f.WriteString(value)
		err = errors.Join(err, f.Close())
	}
	if ignoreGone(err) != nil {
		return fmt.Errorf("cgroup: %w", err)
	}
	return nil
}
