package client

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/record"
)

// movedShimMilliCPU limits a moved shim, in thousandths of a CPU. Shims of older releases do not pace their logs.
const movedShimMilliCPU = 500

// MoveOut moves a shim that runs in its pod's cgroup into the cgroup at path. It is for shims of older releases, and leaves
// other shims and dead ones alone. It sends no request, so it also works for a starved shim. It may be repeated. A shim
// whose PID cannot be read counts as dead.
func (s *Shim) MoveOut(path string) error {
	file := filepath.Join(s.dir, protocol.PodFile)
	var pod protocol.Pod
	err := record.Read(file, &pod)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	from, fromErr := cgroup.Open(filepath.Join(pod.CgroupParent, protocol.HelperGroup))
	to, err := cgroup.Open(path)
	if err := errors.Join(fromErr, err); err != nil {
		return err
	}
	pid := shimPID(s.dir)
	if inside, err := from.Processes(); err != nil || !slices.Contains(inside, pid) {
		return err
	}
	pod.ShimCgroup = path
	if err := record.Write(file, pod); err != nil { // before the move, or Cleanup could miss the shim
		return err
	}
	if err := to.SetCPULimit(movedShimMilliCPU); err != nil {
		return err
	}
	return to.Add(pid)
}
