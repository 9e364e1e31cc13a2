package profile

import (
	"maps"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// setUp are the calls that libcontainer needs, and that no capability brings.
var setUp = []string{"keyctl", "pivot_root"}

// Base is the part of the default profile that all containers have in common. It allows the calls of every capability, and the calls
// that set a container up. Under both Base and Rest, a process may make the same calls as under DefaultSeccomp.
func Base() *specs.LinuxSeccomp {
	base := DefaultSeccomp(slices.Collect(maps.Keys(privileged)))
	base.Syscalls = append(base.Syscalls, specs.LinuxSyscall{Names: setUp, Action: specs.ActAllow})
	return base
}

// Rest refuses the calls that Base allows and DefaultSeccomp does not. It allows all other calls, so it is of no use without Base.
func Rest(caps []string) *specs.LinuxSeccomp {
	own := append(callsOf(caps), "clone", "clone3") // these two have rules below
	names := slices.DeleteFunc(callsOf(slices.Collect(maps.Keys(privileged))), func(name string) bool { return slices.Contains(own, name) })
	refuse := func(names []string, args ...specs.LinuxSeccompArg) specs.LinuxSyscall {
		return specs.LinuxSyscall{Names: names, Action: specs.ActErrno, ErrnoRet: new(uint(unix.EPERM)), Args: args}
	}
	rules := []specs.LinuxSyscall{refuse(append(names, setUp...))}
	if !slices.Contains(caps, "CAP_SYS_ADMIN") {
		rules = append(rules, noClone3())
		for flag := uint64(1); flag <= namespaces; flag <<= 1 {
			if namespaces&flag != 0 {
				rules = append(rules, refuse([]string{"clone"}, cloneFlags(flag, flag)))
			}
		}
	}
	return &specs.LinuxSeccomp{DefaultAction: specs.ActAllow, Architectures: architectures(), Syscalls: rules}
}

// callsOf returns the calls that the capabilities bring, sorted.
func callsOf(caps []string) (names []string) {
	for _, capability := range caps {
		names = append(names, strings.Fields(privileged[capability])...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
