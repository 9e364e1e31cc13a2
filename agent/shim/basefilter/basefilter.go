//go:build cgo && seccomp

package basefilter

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/opencontainers/runtime-spec/specs-go"
	libseccomp "github.com/seccomp/libseccomp-golang"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/profile"
	"github.com/holt-project/holt/internal/linux/seccomp"
)

// architectures maps each architecture to its identifiers in libseccomp and in the kernel.
var architectures = map[specs.Arch]struct {
	library libseccomp.ScmpArch
	kernel  uint32
}{
	specs.ArchX86_64:  {libseccomp.ArchAMD64, unix.AUDIT_ARCH_X86_64},
	specs.ArchX86:     {libseccomp.ArchX86, unix.AUDIT_ARCH_I386},
	specs.ArchAARCH64: {libseccomp.ArchARM64, unix.AUDIT_ARCH_AARCH64},
	specs.ArchARM:     {libseccomp.ArchARM, unix.AUDIT_ARCH_ARM},
}

var comparisons = map[specs.LinuxSeccompOperator]bpf.JumpTest{specs.OpEqualTo: bpf.JumpEqual, specs.OpNotEqual: bpf.JumpNotEqual}

// Load permanently adds the filter to the calling thread. The processes that the thread starts inherit it.
func Load() error {
	program, err := compile(profile.Base())
	if err != nil {
		return err
	}
	return seccomp.Load(program, 0)
}

// compile takes an allowlist whose rules compare at most one argument of 32 bits.
func compile(p *specs.LinuxSeccomp) (program []bpf.Instruction, err error) {
	if len(p.Architectures) == 0 {
		return nil, errors.ErrUnsupported
	}
	checks, err := checksByName(p.Syscalls)
	if err != nil {
		return nil, err
	}
	program = append(program, seccomp.Architecture)
	for _, name := range p.Architectures {
		arch := architectures[name]
		part := decide(byNumber(checks, arch.library))
		// Skip this part if the call is for another architecture.
		program = append(program, bpf.JumpIf{Cond: bpf.JumpEqual, Val: arch.kernel, SkipTrue: 1}, bpf.Jump{Skip: uint32(len(part))})
		program = append(program, part...)
	}
	return append(program, seccomp.Fail(unix.EPERM)), nil
}

// check allows a call if its arguments match, and otherwise falls through to the next instruction. An empty check means
// that any arguments are allowed.
type check []bpf.Instruction

func checksByName(rules []specs.LinuxSyscall) (map[string]check, error) {
	checks := map[string]check{}
	for _, rule := range rules {
		var c check
		supported := rule.Action == specs.ActAllow && len(rule.Args) <= 1
		for _, arg := range rule.Args {
			test, known := comparisons[arg.Op]
			supported = supported && known
			c = check{seccomp.Argument(uint32(arg.Index)), bpf.JumpIf{Cond: test, Val: uint32(arg.Value), SkipFalse: 1}, seccomp.Allow}
		}
		if !supported {
			return nil, fmt.Errorf("the rule for %v: %w", rule.Names, errors.ErrUnsupported)
		}
		for _, name := range rule.Names {
			checks[name] = append(checks[name], c...)
		}
	}
	return checks, nil
}

// byNumber indexes the checks by system call number, and omits the calls that the architecture does not have.
func byNumber(checks map[string]check, arch libseccomp.ScmpArch) map[uint32]check {
	out := make(map[uint32]check, len(checks))
	for name, c := range checks {
		if number, err := libseccomp.GetSyscallFromNameByArch(name, arch); err == nil && number >= 0 {
			out[uint32(number)] = c
		}
	}
	if arch != libseccomp.ArchX86 {
		return out
	}
	// These calls also exist within socketcall and ipc. For their names, libseccomp returns no real number.
	const (
		recvmmsg = 337
		msgctl   = 402
	)
	for number := libseccomp.ScmpSyscall(recvmmsg); number <= msgctl; number++ {
		name, _ := number.GetNameByArch(arch) // empty for an unused number
		if c, ok := checks[name]; ok {
			out[uint32(number)] = c
		}
	}
	return out
}

// decide returns the instructions that allow or deny every call of one architecture, by ranges of call numbers. As in runc,
// calls above the highest known number fail with ENOSYS.
func decide(checks map[uint32]check) []bpf.Instruction {
	program := []bpf.Instruction{seccomp.Call}
	upTo := func(last uint32, action ...bpf.Instruction) {
		program = append(program, bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: last, SkipTrue: uint8(len(action))})
		program = append(program, action...)
	}
	for _, number := range slices.Sorted(maps.Keys(checks)) {
		if _, follows := checks[number-1]; !follows && number > 0 {
			upTo(number-1, seccomp.Fail(unix.EPERM))
		}
		next, nextListed := checks[number+1]
		switch {
		case len(checks[number]) > 0:
			upTo(number, slices.Concat(checks[number], check{seccomp.Fail(unix.EPERM)})...)
		case !nextListed || len(next) > 0: // the last of a run of calls that are always allowed
			upTo(number, seccomp.Allow)
		}
	}
	return append(program, seccomp.Fail(unix.ENOSYS))
}
