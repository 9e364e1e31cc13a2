//go:build linux && cgo

package supervisor

import (
	"fmt"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/cgroups/manager"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/cgroup"
)

// limitPod creates the pod's cgroup and sets the limits that its containers share. It may be called again with new limits.
// If it fails, the cgroup stays, and some of the limits may already be in effect.
func limitPod(pod *cgroup.Group, to *specs.LinuxResources) error {
	if to == nil {
		return nil
	}
	out := &cgroups.Resources{SkipDevices: true} // devices are each container's own
	setResources(out, to)
	group, err := manager.New(&cgroups.Cgroup{Path: pod.Path(), Resources: out})
	if err != nil {
		return fmt.Errorf("open the pod's cgroup: %w", err)
	}
	if err := group.Apply(-1); err != nil { // -1 creates the group without adding a process
		return fmt.Errorf("create the pod's cgroup: %w", err)
	}
	if err := pod.WithoutSwap(func() error { return group.Set(out) }); err != nil {
		return fmt.Errorf("set the pod's resource limits: %w", err)
	}
	return nil
}
