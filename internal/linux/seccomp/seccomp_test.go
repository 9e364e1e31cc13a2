package seccomp

import (
	"testing"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
	"github.com/holt-project/holt/internal/testkit"
)

// The kernel does not show a filter's flags, so a first filter checks those of the second.
func TestAFilterDoesNotForceSpeculationMitigations(t *testing.T) {
	requireFlag := []bpf.Instruction{
		Call, bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.SYS_SECCOMP, SkipFalse: 3},
		Argument(1), bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, SkipTrue: 1},
		Fail(unix.EPERM),
		Allow,
	}
	err := thread.Run(func() error {
		testkit.Must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
		testkit.Must(t, Load(requireFlag, 0))
		return Load([]bpf.Instruction{Allow}, 0)
	})
	if err != nil {
		t.Errorf("the filter was loaded without SPEC_ALLOW: %v", err)
	}
}
