package kernel

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/thread"
)

func TestThisKernelPasses(t *testing.T) {
	if err := Check(slog.New(slog.DiscardHandler)); err != nil {
		t.Error(err)
	}
}

// A seccomp filter makes the test's thread see Linux 5.10, which has no mount_setattr.
func TestAnOldKernelIsRefused(t *testing.T) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_MOUNT_SETATTR, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	err := thread.Run(func() error {
		if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
			return err
		}
		if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
			return errno
		}
		return Check(slog.New(slog.DiscardHandler))
	})
	if err == nil || !strings.HasSuffix(err.Error(), ") lacks mount_setattr (for volumes); boot Linux 5.12 or newer") {
		t.Errorf("got %v", err)
	}
}

func TestSwapAreas(t *testing.T) {
	const heading = "Filename\tType\tSize\tUsed\tPriority\n"
	for table, want := range map[string][]string{
		"": nil, heading: nil,
		heading + "/dev/sda5  partition\t998396\t0\t-2\n/swap.img  file\t2097148\t0\t-3\n": {"/dev/sda5", "/swap.img"},
	} {
		if got := swapAreas(table); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", table, got, want)
		}
	}
}
