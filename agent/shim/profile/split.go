package profile

import (
	"maps"
	"slices"
	"strings"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// setupCalls are the calls that libcontainer needs and that no capability enables.
var setupCalls = []string{"keyctl", "pivot_root"}

// Base is the part of the default profile that all containers have in common. It allows the calls of every capability, and
// the calls that set a container up. Under both Base and Rest, a process may make the same calls as under DefaultSeccomp.
func Base() *specs.LinuxSeccomp {
	base := DefaultSeccomp(slices.Collect(maps.Keys(privilegedCalls)))
	base.Syscalls = append(base.Syscalls, specs.LinuxSyscall{Names: setupCalls, Action: specs.ActAllow})
	return base
}

// Rest denies the calls that Base allows and DefaultSeccomp does not. It allows all other calls, so it is useless without
// Base.
func Rest(caps []string) *specs.LinuxSeccomp {
	allowed := append(callsOf(caps), "clone", "clone3") // these two have rules below
	allCaps := slices.Collect(maps.Keys(privilegedCalls))
	names := slices.DeleteFunc(callsOf(allCaps), func(name string) bool { return slices.Contains(allowed, name) })
	deny := func(names []string, args ...specs.LinuxSeccompArg) specs.LinuxSyscall {
		return specs.LinuxSyscall{Names: names, Action: specs.ActErrno, ErrnoRet: new(uint(unix.EPERM)), Args: args}
	}
	rules := []specs.LinuxSyscall{deny(append(names, setupCalls...))}
	if !slices.Contains(caps, "CAP_SYS_ADMIN") {
		rules = append(rules, noClone3())
		for flag := uint64(1); flag <= namespaceFlags; flag <<= 1 {
			if namespaceFlags&flag != 0 {
				rules = append(rules, deny([]string{"clone"}, cloneFlags(flag, flag)))
			}
		}
	}
	return &specs.LinuxSeccomp{DefaultAction: specs.ActAllow, Architectures: architectures(), Syscalls: rules}
}

// callsOf returns the calls that the capabilities enable, sorted.
func callsOf(caps []string) (names []string) {
	for _, capability := range caps {
		names = append(names, strings.Fields(privilegedCalls[capability])...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
