//go:build linux && cgo

package supervisor

import (
	"errors"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// update changes the CPU and memory resources of a running container, or of the pod if the request has no ID.
func (s *Supervisor) update(request protocol.Request) error {
	if request.Resources == nil {
		return protocol.Errorf(protocol.CodeInvalid, "update: no resources given")
	}
	if request.ID == "" {
		if err := limitPod(s.group, request.Resources); err != nil {
			return protocol.Errorf(protocol.CodeRuntime, "%s", err)
		}
		return nil
	}
	c := s.containers.find(request.ID)
	if c == nil {
		return notFound(request.ID)
	}
	if s.containers.statusOf(c).Status != protocol.Running {
		return protocol.Errorf(protocol.CodeState, "container %s is not running", request.ID)
	}
	c.transition.Lock()
	defer c.transition.Unlock()
	err := errors.ErrUnsupported
	if engine, ok := c.engine.(updater); ok {
		err = c.group.WithoutSwap(func() error { return engine.Update(request.Resources) })
	}
	if err != nil {
		return protocol.Errorf(protocol.CodeRuntime, "update container %s: %s", request.ID, err)
	}
	return nil
}

func setResources(out *cgroups.Resources, to *specs.LinuxResources) {
	if cpu := to.CPU; cpu != nil {
		if cpu.Shares != nil {
			out.CpuShares = *cpu.Shares
			out.CpuWeight = cgroups.ConvertCPUSharesToCgroupV2Value(*cpu.Shares)
		}
		if cpu.Period != nil {
			out.CpuPeriod = *cpu.Period
		}
		if cpu.Quota != nil {
			out.CpuQuota = *cpu.Quota
		}
	}
	if memory := to.Memory; memory != nil {
		if memory.Limit != nil {
			out.Memory = *memory.Limit
		}
		out.MemoryCheckBeforeUpdate = true // otherwise the kernel would kill processes to meet a lower limit
	}
	if to.Pids != nil {
		out.PidsLimit = to.Pids.Limit
	}
}
