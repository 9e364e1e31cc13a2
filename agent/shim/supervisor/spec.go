//go:build linux && cgo

package supervisor

import (
	"fmt"
	"maps"
	"path/filepath"

	"github.com/opencontainers/cgroups"
	"github.com/opencontainers/runc/libcontainer"
	"github.com/opencontainers/runc/libcontainer/configs"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// config returns the agent's spec, adjusted to use this pod's namespaces and cgroup.
func (s *Supervisor) config(c protocol.Container) (*specs.Spec, error) {
	spec := *c.Spec
	linux := specs.Linux{}
	if spec.Linux != nil {
		linux = *spec.Linux
	}
	linux.Resources = withGroupOOMKill(linux.Resources)
	linux.CgroupsPath = filepath.Join(s.pod.CgroupParent, c.ID)
	namespaces, err := s.namespacesOf(c)
	if err != nil {
		return nil, err
	}
	if s.pod.Users != nil {
		namespaces = append(namespaces, specs.LinuxNamespace{Type: specs.UserNamespace, Path: namespacePath(s.dir, userNamespace)})
		spec.Mounts = withIDMapping(spec.Mounts)
		spec.Root = &specs.Root{Path: filepath.Join(stagingDir, c.ID), Readonly: spec.Root.Readonly}
	}
	linux.Namespaces = namespaces
	spec.Linux = &linux
	spec.Hooks = withTimeouts(spec.Hooks)
	// These names belong to the pod's UTS namespace, so a container must not set them.
	spec.Hostname = ""
	spec.Domainname = ""
	process := *spec.Process
	if process.OOMScoreAdj == nil { // otherwise it would inherit the shim's low score
		process.OOMScoreAdj = new(int)
	}
	spec.Process = &process
	return &spec, nil
}

// withGroupOOMKill makes the kernel kill all of a container's processes when it runs out of memory, as on every Kubernetes
// node with cgroup v2.
func withGroupOOMKill(r *specs.LinuxResources) *specs.LinuxResources {
	if r == nil || r.Memory == nil || !cgroups.IsCgroup2UnifiedMode() {
		return r
	}
	out := *r
	out.Unified = map[string]string{"memory.oom.group": "1"}
	maps.Copy(out.Unified, r.Unified)
	return &out
}

// namespacesOf lists the pod's namespaces for a container to join, and the new ones that it gets for itself.
func (s *Supervisor) namespacesOf(c protocol.Container) ([]specs.LinuxNamespace, error) {
	out := []specs.LinuxNamespace{
		{Type: specs.MountNamespace},
		{Type: specs.UTSNamespace, Path: namespacePath(s.dir, "uts")},
	}
	if !s.pod.HostNetwork {
		out = append(out, specs.LinuxNamespace{Type: specs.NetworkNamespace, Path: namespacePath(s.dir, "net")})
	}
	if !s.pod.HostIPC {
		out = append(out, specs.LinuxNamespace{Type: specs.IPCNamespace, Path: namespacePath(s.dir, "ipc")})
	}
	switch {
	case s.pod.HostPID:
	case s.pause != nil:
		out = append(out, specs.LinuxNamespace{Type: specs.PIDNamespace, Path: s.pause.namespace()})
	case c.Target != "":
		target := s.containers.find(c.Target)
		if target == nil || s.containers.statusOf(target).Status != protocol.Running {
			return nil, protocol.Errorf(protocol.CodeState, "the target container %s is not running", c.Target)
		}
		out = append(out, specs.LinuxNamespace{Type: specs.PIDNamespace, Path: pidNamespace(s.containers.statusOf(target).PID)})
	default:
		out = append(out, specs.LinuxNamespace{Type: specs.PIDNamespace})
	}
	if cgroups.IsCgroup2UnifiedMode() {
		out = append(out, specs.LinuxNamespace{Type: specs.CgroupNamespace})
	}
	return out, nil
}

// processOf converts a spec's process to libcontainer's type. libcontainer takes the unset fields from the container's
// configuration.
func processOf(p *specs.Process) (*libcontainer.Process, error) {
	out := &libcontainer.Process{
		Args:            p.Args,
		Env:             p.Env,
		UID:             int(p.User.UID),
		GID:             int(p.User.GID),
		Cwd:             p.Cwd,
		AppArmorProfile: p.ApparmorProfile,
	}
	if p.ConsoleSize != nil {
		out.ConsoleWidth = uint16(p.ConsoleSize.Width)
		out.ConsoleHeight = uint16(p.ConsoleSize.Height)
	}
	for _, gid := range p.User.AdditionalGids {
		out.AdditionalGroups = append(out.AdditionalGroups, int(gid))
	}
	for _, limit := range p.Rlimits {
		kind, known := rlimits[limit.Type]
		if !known {
			return nil, fmt.Errorf("unknown rlimit %q", limit.Type)
		}
		out.Rlimits = append(out.Rlimits, configs.Rlimit{Type: kind, Hard: limit.Hard, Soft: limit.Soft})
	}
	return out, nil
}

// rlimits maps the names in the OCI runtime spec to the kernel's constants.
var rlimits = map[string]int{
	"RLIMIT_AS":         unix.RLIMIT_AS,
	"RLIMIT_CORE":       unix.RLIMIT_CORE,
	"RLIMIT_CPU":        unix.RLIMIT_CPU,
	"RLIMIT_DATA":       unix.RLIMIT_DATA,
	"RLIMIT_FSIZE":      unix.RLIMIT_FSIZE,
	"RLIMIT_LOCKS":      unix.RLIMIT_LOCKS,
	"RLIMIT_MEMLOCK":    unix.RLIMIT_MEMLOCK,
	"RLIMIT_MSGQUEUE":   unix.RLIMIT_MSGQUEUE,
	"RLIMIT_NICE":       unix.RLIMIT_NICE,
	"RLIMIT_NOFILE":     unix.RLIMIT_NOFILE,
	"RLIMIT_NPROC":      unix.RLIMIT_NPROC,
	"RLIMIT_RSS":        unix.RLIMIT_RSS,
	"RLIMIT_RTPRIO":     unix.RLIMIT_RTPRIO,
	"RLIMIT_RTTIME":     unix.RLIMIT_RTTIME,
	"RLIMIT_SIGPENDING": unix.RLIMIT_SIGPENDING,
	"RLIMIT_STACK":      unix.RLIMIT_STACK,
}
