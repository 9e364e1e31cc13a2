//go:build cgo && seccomp

package basefilter

import (
	"encoding/binary"
	"errors"
	"os"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	libseccomp "github.com/seccomp/libseccomp-golang"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/profile"
	"github.com/holt-project/holt/internal/testkit"
)

// TestBaseAndRestAreTheDefaultProfile runs every call through both parts, and through libseccomp's filter for the whole profile.
func TestBaseAndRestAreTheDefaultProfile(t *testing.T) {
	calls := []uint32{0xf0000, 0xf0001, 0xf0002, 0xf0003, 0xf0005, 0xf0006} // ARM's private calls
	for call := range uint32(600) {
		calls = append(calls, call)
	}
	for name, arch := range architectures {
		base := profile.Base()
		base.Architectures = []specs.Arch{specs.ArchARM, name} // with a part to skip
		program, err := compile(base)
		testkit.Must(t, err)
		outer := machine(t, program)
		last := lastCall(base, arch.library)
		for _, caps := range [][]string{nil, {"CAP_SYS_CHROOT", "CAP_CHOWN"}, {"CAP_SYS_ADMIN"}, {"CAP_BPF", "CAP_SYS_TIME", "CAP_SYS_PTRACE"}} {
			whole := byLibrary(t, profile.DefaultSeccomp(caps), arch.library)
			inner := byLibrary(t, profile.Rest(caps), arch.library)
			for _, call := range calls {
				for _, first := range firstArguments(call, arch.library) {
					want := whole(arch.kernel, call, first)
					got := inner(arch.kernel, call, first)
					if call > last { // runc adds this
						want = unix.SECCOMP_RET_ERRNO | int(unix.ENOSYS)
					}
					if got == unix.SECCOMP_RET_ALLOW { // of two errors, the kernel takes that of the later filter
						got = outer(arch.kernel, call, first)
					}
					if got != want {
						t.Errorf("%s with %v: call %d(%#x) gives %#x, want %#x", name, caps, call, first, got, want)
					}
				}
			}
		}
		if outer(unix.AUDIT_ARCH_MIPS, 0, 0) == unix.SECCOMP_RET_ALLOW {
			t.Error("a call of another architecture is allowed")
		}
	}
}

func TestOtherRulesAreRefused(t *testing.T) {
	if _, err := compile(profile.DefaultSeccomp(nil)); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("a profile with a mask and an error of its own: %v", err)
	}
}

func firstArguments(call uint32, arch libseccomp.ScmpArch) []uint32 {
	values := []uint32{0, unix.AF_VSOCK, 0xffffffff}
	switch name, _ := libseccomp.ScmpSyscall(call).GetNameByArch(arch); name {
	case "clone", "personality", "socket", "socketcall", "ipc":
		for bit := range 32 {
			values = append(values, 1<<bit, 1<<bit|8)
		}
	}
	return values
}

func lastCall(p *specs.LinuxSeccomp, arch libseccomp.ScmpArch) uint32 {
	var last libseccomp.ScmpSyscall
	for _, name := range p.Syscalls[0].Names {
		number, _ := libseccomp.GetSyscallFromNameByArch(name, arch) // the library may be older than the name
		last = max(last, number)
	}
	return uint32(last)
}

// filter returns the action for a call with its first argument.
type filter func(arch, call, first uint32) int

func machine(t *testing.T, program []bpf.Instruction) filter {
	vm, err := bpf.NewVM(program)
	testkit.Must(t, err)
	return func(arch, call, first uint32) int {
		data, err := binary.Append(nil, binary.BigEndian, []uint32{0: call, 1: arch, 4: first, 15: 0}) // the VM is made for packets
		action, runErr := vm.Run(data)
		testkit.Must(t, errors.Join(err, runErr))
		return action
	}
}

func byLibrary(t *testing.T, p *specs.LinuxSeccomp, arch libseccomp.ScmpArch) filter {
	action := func(errno *uint) libseccomp.ScmpAction {
		if errno == nil {
			return libseccomp.ActAllow
		}
		return libseccomp.ActErrno.SetReturnCode(int16(*errno))
	}
	operators := map[specs.LinuxSeccompOperator]libseccomp.ScmpCompareOp{
		specs.OpEqualTo: libseccomp.CompareEqual, specs.OpNotEqual: libseccomp.CompareNotEqual, specs.OpMaskedEqual: libseccomp.CompareMaskedEqual,
	}
	f, err := libseccomp.NewFilter(action(p.DefaultErrnoRet))
	testkit.Must(t, err)
	defer f.Release()
	testkit.Must(t, f.AddArch(arch))
	for _, rule := range p.Syscalls {
		var conditions []libseccomp.ScmpCondition
		for _, a := range rule.Args {
			conditions = append(conditions, libseccomp.ScmpCondition{Argument: a.Index, Op: operators[a.Op], Operand1: a.Value, Operand2: a.ValueTwo})
		}
		for _, name := range rule.Names {
			if call, err := libseccomp.GetSyscallFromName(name); err == nil {
				testkit.Must(t, f.AddRuleConditional(call, action(rule.ErrnoRet), conditions))
			}
		}
	}
	file, err := os.CreateTemp(t.TempDir(), "")
	testkit.Must(t, err)
	testkit.Must(t, errors.Join(f.ExportBPF(file), file.Close()))
	code, err := os.ReadFile(file.Name())
	raw := make([]bpf.RawInstruction, len(code)/8)
	_, decodeErr := binary.Decode(code, binary.NativeEndian, raw)
	testkit.Must(t, errors.Join(err, decodeErr))
	program, _ := bpf.Disassemble(raw) // the VM refuses an unknown instruction
	return machine(t, program)
}
