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

// WithoutSwap calls setLimits, which may make the group and change its memory limit. Then it forbids the group to swap,
// also if setLimits has failed. A kernel that does not account for swap is not an error.
func (g *Group) WithoutSwap(setLimits func() error) error {
	dir, v2, ok := g.dirOf("memory")
	if !ok {
		return setLimits()
	}
	if v2 {
		err := setLimits()
		return errors.Join(err, writeIfPresent(dir, "memory.swap.max", "0"))
	}
	if err := writeIfPresent(dir, memswLimit, "-1"); err != nil { // or the memory limit could not grow
		return err
	}
	err := setLimits()
	limit, readErr := kernelfile.Read(filepath.Join(dir, "memory.limit_in_bytes"))
	if readErr != nil {
		return errors.Join(err, gone(readErr))
	}
	// With swappiness 0 a group at its limit does not swap, also where the kernel does not account for swap.
	return errors.Join(err, writeIfPresent(dir, "memory.swappiness", "0"), writeIfPresent(dir, memswLimit, string(limit)))
}

// ForbidSwap makes a group and forbids it to swap. That also holds for the groups that are made below it afterwards.
func ForbidSwap(g *Group) error {
	return g.WithoutSwap(func() error {
		_, _, err := makeWithController(g, "memory", "memory")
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
	if gone(err) != nil {
		return fmt.Errorf("cgroup: %w", err)
	}
	return nil
}
