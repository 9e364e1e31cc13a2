package seccomp

import (
	"fmt"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Call and Architecture read these fields of the kernel's struct seccomp_data.
var (
	Call         = bpf.LoadAbsolute{Off: 0, Size: 4}
	Architecture = bpf.LoadAbsolute{Off: 4, Size: 4}
)

// Argument reads the low half of an argument, on a little-endian machine.
func Argument(index uint32) bpf.Instruction { return bpf.LoadAbsolute{Off: 16 + 8*index, Size: 4} }

// Allow lets the call pass.
var Allow = bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW}

// Fail makes the call return an error.
func Fail(errno unix.Errno) bpf.Instruction {
	return bpf.RetConstant{Val: unix.SECCOMP_RET_ERRNO | uint32(errno)}
}

// Load adds a filter to the calling thread, which needs no_new_privs or CAP_SYS_ADMIN. The flags are those of seccomp(2).
//
// Like runc, it always adds SPEC_ALLOW. Without that flag, x86 kernels before 5.16 force the slow mitigations SSBD and STIBP
// on the thread and all its children, and no later filter can undo that.
func Load(program []bpf.Instruction, flags uintptr) error {
	flags |= unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	code, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	filter := make([]unix.SockFilter, len(code))
	for i, c := range code {
		filter[i] = unix.SockFilter{Code: c.Op, Jt: c.Jt, Jf: c.Jf, K: c.K}
	}
	header := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&header))); errno != 0 {
		return fmt.Errorf("load the seccomp filter, which needs a kernel with CONFIG_SECCOMP_FILTER: %w", errno)
	}
	return nil
}
