package profile

import (
	"runtime"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// DefaultSeccomp returns the profile for a container with the given capabilities, which have names such as CAP_NET_ADMIN.
func DefaultSeccomp(caps []string) *specs.LinuxSeccomp {
	denied := uint(unix.EPERM)
	names := append(strings.Fields(ordinaryCalls), callsOf(caps)...)
	slices.Sort(names)
	out := &specs.LinuxSeccomp{
		DefaultAction:   specs.ActErrno,
		DefaultErrnoRet: &denied,
		Architectures:   architectures(),
		Syscalls:        []specs.LinuxSyscall{{Names: slices.Compact(names), Action: specs.ActAllow}},
	}
	out.Syscalls = append(out.Syscalls, personality()...)
	out.Syscalls = append(out.Syscalls, sockets())
	if !slices.Contains(caps, "CAP_SYS_ADMIN") {
		out.Syscalls = append(out.Syscalls, noNamespaces()...)
	}
	return out
}

// architectures returns the architectures whose programs this kernel can run. It omits x32, although some kernels support
// it: no distribution is built for it, and a third table of calls would cost each container as much time as the first two.
func architectures() []specs.Arch {
	switch runtime.GOARCH {
	case "amd64":
		return []specs.Arch{specs.ArchX86_64, specs.ArchX86}
	case "arm64":
		return []specs.Arch{specs.ArchAARCH64, specs.ArchARM}
	}
	return nil // only the native architecture
}

// personality allows querying the personality and setting the values that programs legitimately need. It never allows
// READ_IMPLIES_EXEC or ADDR_NO_RANDOMIZE, which weaken the process's defenses.
func personality() []specs.LinuxSyscall {
	const (
		linux    = 0x0
		linux32  = 0x8
		uname26  = 0x20000
		query    = 0xffffffff
		whichArg = 0
	)
	var out []specs.LinuxSyscall
	for _, value := range []uint64{linux, linux32, uname26, uname26 | linux32, query} {
		out = append(out, specs.LinuxSyscall{
			Names: []string{"personality"}, Action: specs.ActAllow,
			Args: []specs.LinuxSeccompArg{{Index: whichArg, Value: value, Op: specs.OpEqualTo}},
		})
	}
	return out
}

// sockets allows every address family except AF_VSOCK, which would bypass the pod's network and reach the hypervisor.
func sockets() specs.LinuxSyscall {
	return specs.LinuxSyscall{
		Names: []string{"socket"}, Action: specs.ActAllow,
		Args: []specs.LinuxSeccompArg{{Index: 0, Value: unix.AF_VSOCK, Op: specs.OpNotEqual}},
	}
}

// namespaceFlags are the clone flags that create namespaces.
const namespaceFlags = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC |
	unix.CLONE_NEWUSER | unix.CLONE_NEWPID | unix.CLONE_NEWNET

// noNamespaces allows clone for processes and threads, not for new namespaces.
func noNamespaces() []specs.LinuxSyscall {
	return []specs.LinuxSyscall{
		{Names: []string{"clone"}, Action: specs.ActAllow, Args: []specs.LinuxSeccompArg{cloneFlags(namespaceFlags, 0)}}, noClone3(),
	}
}

// cloneFlags returns a condition that matches if clone's flags, masked with mask, equal value.
func cloneFlags(mask, value uint64) specs.LinuxSeccompArg {
	arg := specs.LinuxSeccompArg{Value: mask, ValueTwo: value, Op: specs.OpMaskedEqual}
	if runtime.GOARCH == "s390x" { // takes the flags as its second argument
		arg.Index = 1
	}
	return arg
}

// noClone3 makes programs use clone, because clone3 hides its flags behind a pointer.
func noClone3() specs.LinuxSyscall {
	return specs.LinuxSyscall{Names: []string{"clone3"}, Action: specs.ActErrno, ErrnoRet: new(uint(unix.ENOSYS))}
}
