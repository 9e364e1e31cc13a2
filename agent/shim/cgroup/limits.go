package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/opencontainers/cgroups"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/kernelfile"
)

// SetShares creates the group and sets its CPU weight among its siblings, in v1's cpu.shares (1024 is the default).
func (g *Group) SetShares(shares uint64) error {
	dir, v2, err := createWithController(g, "cpu", "cpu")
	if err != nil {
		return err
	}
	if v2 {
		return writeNumber(dir, "cpu.weight", cgroups.ConvertCPUSharesToCgroupV2Value(shares))
	}
	return writeNumber(dir, "cpu.shares", shares)
}

// SetCPULimit creates the group and limits its CPU to milliCPU, measured over the kernel's default period of 100 ms.
func (g *Group) SetCPULimit(milliCPU uint64) error {
	dir, v2, err := createWithController(g, "cpu", "cpu")
	if err != nil {
		return err
	}
	if v2 {
		return writeNumber(dir, "cpu.max", milliCPU*100)
	}
	return writeNumber(dir, "cpu.cfs_quota_us", milliCPU*100)
}

// SetMemoryLimit creates the group and limits its memory. It rejects a limit below the group's working set, as v1 does by
// itself: v2 would kill processes to reach the limit.
func (g *Group) SetMemoryLimit(bytes uint64) error {
	dir, v2, err := createWithController(g, "memory", "memory")
	if err != nil {
		return err
	}
	if !v2 {
		return writeNumber(dir, "memory.limit_in_bytes", bytes)
	}
	usage, err := g.Usage()
	if err != nil {
		return fmt.Errorf("cgroup: measure %s: %w", g.path, err)
	}
	if usage.WorkingSet > bytes {
		return fmt.Errorf("cgroup: %s is already using more than its new limit of %d bytes: %w", g.path, bytes, unix.EBUSY)
	}
	return writeNumber(dir, "memory.max", bytes)
}

// SetIOWeight creates the group and sets its disk weight among its siblings, from 1 to 1000 (100 is the default). It sets
// the weights of BFQ and of the cost model, as far as the kernel has them. A kernel without either is not an error.
func (g *Group) SetIOWeight(weight uint64) error {
	dir, v2, err := createWithController(g, "blkio", "io")
	if errors.Is(err, errNoController) {
		return nil
	}
	if err != nil {
		return err
	}
	if !v2 {
		return ignoreGone(writeNumber(dir, "blkio.bfq.weight", weight))
	}
	// The two weights are independent, so a failure of one does not skip the other.
	costErr := writeNumber(dir, "io.weight", weight)
	bfqErr := writeNumber(dir, "io.bfq.weight", weight)
	return errors.Join(ignoreGone(costErr), ignoreGone(bfqErr))
}

var errNoController = errors.New("the kernel does not provide this controller")

// createWithController creates the group and returns the directory with a controller's files. On v2 these files appear only
// when every ancestor has enabled the controller for its children, from the root down. If the list of controllers cannot be
// read, the error is errNoController, as for a missing one.
func createWithController(g *Group, v1Name, v2Name string) (dir string, v2 bool, err error) {
	dir, v2, ok := g.dirOf(v1Name)
	ancestor := strings.TrimSuffix(dir, g.path)
	if !ok || (v2 && !listsController(ancestor, "cgroup.controllers", v2Name)) {
		return "", false, fmt.Errorf("cgroup: %s: %w", v2Name, errNoController)
	}
	if err := g.Make(v1Name); err != nil || !v2 {
		return dir, false, err
	}
	for name := range strings.SplitSeq(g.path[1:], "/") {
		// If this file cannot be read, the controller is enabled again, which is harmless.
		if !listsController(ancestor, "cgroup.subtree_control", v2Name) {
			if err := writeControl(filepath.Join(ancestor, "cgroup.subtree_control"), "+"+v2Name); err != nil {
				return "", false, fmt.Errorf("cgroup: enable %s: %w", v2Name, err)
			}
		}
		ancestor = filepath.Join(ancestor, name)
	}
	return dir, true, nil
}

func listsController(dir, file, controller string) bool {
	data, err := kernelfile.Read(filepath.Join(dir, file))
	return err == nil && slices.Contains(strings.Fields(string(data)), controller)
}

func writeNumber(dir, file string, n uint64) error {
	return writeControl(filepath.Join(dir, file), strconv.FormatUint(n, 10))
}

// writeControl writes an existing control file. Without O_CREATE, a missing file gives ENOENT instead of EACCES.
func writeControl(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// Limits reports whether the controller can limit containers. If memory is mounted on v1, containers use only v1, so the
// controllers of v2 do not count. It returns false if the mounts or the controllers cannot be read.
func Limits(controller string) bool {
	mounts, err := mounted()
	if err != nil {
		return false
	}
	if slices.ContainsFunc(mounts, func(m mount) bool { return !m.v2 && m.has("memory") }) {
		return slices.ContainsFunc(mounts, func(m mount) bool { return m.has(controller) })
	}
	return slices.ContainsFunc(mounts, func(m mount) bool {
		return m.v2 && listsController(m.dir, "cgroup.controllers", controller)
	})
}
