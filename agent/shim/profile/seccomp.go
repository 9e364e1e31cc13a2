package profile

import (
	"runtime"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// DefaultSeccomp is the profile for a container with the capabilities, named as
// CAP_NET_ADMIN and so on.
func DefaultSeccomp(caps []string) *specs.LinuxSeccomp {
	refuse := uint(unix.EPERM)
	names := append(strings.Fields(ordinary), callsOf(caps)...)
	slices.Sort(names)
	out := &specs.LinuxSeccomp{
		DefaultAction:   specs.ActErrno,
		DefaultErrnoRet: &refuse,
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

// architectures whose programs this machine's kernel runs. x32 is left out, though some kernels run it: no distribution
// is built for it, and a third table of calls would cost each container as much time as the first two.
func architectures() []specs.Arch {
	switch runtime.GOARCH {
	case "amd64":
		return []specs.Arch{specs.ArchX86_64, specs.ArchX86}
	case "arm64":
		return []specs.Arch{specs.ArchAARCH64, specs.ArchARM}
	}
	return nil // the kernel's own alone
}

// personality may be asked, or set to what programs legitimately want; never to
// READ_IMPLIES_EXEC or ADDR_NO_RANDOMIZE, which weaken the process.
func personality() []specs.LinuxSyscall {
	const (
		linux    = 0x0
		linux32  = 0x8
		uname26  = 0x20000
		ask      = 0xffffffff
		whichArg = 0
	)
	var out []specs.LinuxSyscall
	for _, value := range []uint64{linux, linux32, uname26, uname26 | linux32, ask} {
		out = append(out, specs.LinuxSyscall{
			Names: []string{"personality"}, Action: specs.ActAllow,
			Args: []specs.LinuxSeccompArg{{Index: whichArg, Value: value, Op: specs.OpEqualTo}},
		})
	}
	return out
}

// sockets of every family but AF_VSOCK, which would lead past the pod's network
// to the hypervisor.
func sockets() specs.LinuxSyscall {
	return specs.LinuxSyscall{
		Names: []string{"socket"}, Action: specs.ActAllow,
		Args: []specs.LinuxSeccompArg{{Index: 0, Value: unix.AF_VSOCK, Op: specs.OpNotEqual}},
	}
}

// namespaces are the flags by which clone makes new namespaces.
const namespaces = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC |
	unix.CLONE_NEWUSER | unix.CLONE_NEWPID | unix.CLONE_NEWNET

// noNamespaces allows clone for processes and threads, not for new namespaces.
func noNamespaces() []specs.LinuxSyscall {
	return []specs.LinuxSyscall{
		{Names: []string{"clone"}, Action: specs.ActAllow, Args: []specs.LinuxSeccompArg{cloneFlags(namespaces, 0)}}, noClone3(),
	}
}

// cloneFlags holds if the masked flags of clone have the value.
func cloneFlags(mask, value uint64) specs.LinuxSeccompArg {
	arg := specs.LinuxSeccompArg{Value: mask, ValueTwo: value, Op: specs.OpMaskedEqual}
	if runtime.GOARCH == "s390x" { // has the arguments the other way round
		arg.Index = 1
	}
	return arg
}

// noClone3 makes programs use clone, because clone3 hides its flags behind a pointer.
func noClone3() specs.LinuxSyscall {
	return specs.LinuxSyscall{Names: []string{"clone3"}, Action: specs.ActErrno, ErrnoRet: new(uint(unix.ENOSYS))}
}
