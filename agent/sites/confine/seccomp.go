package confine

import (
	"fmt"
	"runtime"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/seccomp"
)

// allowed are the calls that may have any arguments. The frequent calls come first.
var allowed = []uint32{
	unix.SYS_READ, unix.SYS_WRITE, unix.SYS_EPOLL_PWAIT, unix.SYS_FUTEX, unix.SYS_NANOSLEEP,
	// open descriptors
	unix.SYS_WRITEV, unix.SYS_PREAD64, unix.SYS_CLOSE, unix.SYS_EPOLL_CTL, unix.SYS_EPOLL_CREATE1, unix.SYS_EVENTFD2,
	// sockets
	unix.SYS_ACCEPT4, unix.SYS_CONNECT, unix.SYS_SHUTDOWN, unix.SYS_RECVFROM, unix.SYS_RECVMSG,
	unix.SYS_GETSOCKNAME, unix.SYS_GETPEERNAME, unix.SYS_GETSOCKOPT, unix.SYS_SETSOCKOPT,
	// Go's runtime
	unix.SYS_MADVISE, unix.SYS_MUNMAP, unix.SYS_SCHED_YIELD, unix.SYS_SCHED_GETAFFINITY, unix.SYS_GETPID, unix.SYS_GETTID,
	unix.SYS_RT_SIGACTION, unix.SYS_RT_SIGPROCMASK, unix.SYS_RT_SIGRETURN, unix.SYS_SIGALTSTACK, unix.SYS_RESTART_SYSCALL,
	unix.SYS_CLOCK_GETTIME, unix.SYS_GETTIMEOFDAY, unix.SYS_GETRANDOM, unix.SYS_EXIT, unix.SYS_EXIT_GROUP,
	// the threads of the C library, in a build with cgo
	unix.SYS_BRK, unix.SYS_RSEQ, unix.SYS_SET_ROBUST_LIST, unix.SYS_CLOCK_NANOSLEEP,
}

// argument is a condition on a system call's argument: its low 32 bits, after masking, must equal value. The kernel ignores
// the high 32 bits of the arguments that are checked here.
type argument struct{ index, mask, value uint32 }

func equals(index, value uint32) argument { return argument{index, ^uint32(0), value} }

// rule allows a call if all its arguments hold. A call may have several rules.
type rule struct {
	call      uint32
	arguments []argument
}

func rules() []rule {
	stream := argument{1, 0xf, unix.SOCK_STREAM}
	notExecutable := argument{2, unix.PROT_EXEC, 0}
	all := []rule{
		{unix.SYS_SOCKET, []argument{equals(0, unix.AF_INET), stream, equals(2, 0)}},
		{unix.SYS_SOCKET, []argument{equals(0, unix.AF_INET6), stream, equals(2, 0)}},
		{unix.SYS_IOCTL, []argument{equals(1, unix.SIOCOUTQ)}},
		{unix.SYS_MMAP, []argument{notExecutable}},
		{unix.SYS_MPROTECT, []argument{notExecutable}},
		{unix.SYS_CLONE, []argument{{0, unix.CLONE_THREAD, unix.CLONE_THREAD}}},
		{unix.SYS_TGKILL, []argument{equals(0, uint32(unix.Getpid()))}},
		{unix.SYS_PRLIMIT64, []argument{equals(0, 0), equals(1, unix.RLIMIT_NOFILE)}},
	}
	for _, command := range []uint32{unix.F_GETFL, unix.F_SETFL, unix.F_DUPFD_CLOEXEC} {
		all = append(all, rule{unix.SYS_FCNTL, []argument{equals(1, command)}})
	}
	return all
}

var architectures = map[string]uint32{"amd64": unix.AUDIT_ARCH_X86_64, "arm64": unix.AUDIT_ARCH_AARCH64}

// program returns the seccomp filter. Calls that are not allowed fail with ENOSYS, so that a later version of Go or the C
// library falls back when it tries a new call.
func program(arch uint32) []bpf.Instruction {
	skipUnless := func(value uint32, skip int) bpf.Instruction {
		return bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: uint8(skip)}
	}
	p := []bpf.Instruction{
		seccomp.Architecture, bpf.JumpIf{Cond: bpf.JumpEqual, Val: arch, SkipTrue: 1},
		bpf.RetConstant{Val: unix.SECCOMP_RET_KILL_PROCESS}, seccomp.Call,
	}
	for _, call := range allowed {
		p = append(p, skipUnless(call, 1), seccomp.Allow)
	}
	for _, r := range rules() {
		const perArgument = 3
		rest := perArgument*len(r.arguments) + 1
		p = append(p, seccomp.Call, skipUnless(r.call, rest))
		for _, a := range r.arguments {
			rest -= perArgument
			p = append(p, seccomp.Argument(a.index), bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: a.mask}, skipUnless(a.value, rest))
		}
		p = append(p, seccomp.Allow)
	}
	return append(p, seccomp.Fail(unix.ENOSYS))
}

// FilterCalls is the last step of Enter: it sets no_new_privs and the seccomp filter. It needs no root.
func FilterCalls() error {
	arch, ok := architectures[runtime.GOARCH]
	if !ok {
		return fmt.Errorf("there is no seccomp filter for %s; use amd64 or arm64", runtime.GOARCH)
	}
	runtime.LockOSThread() // TSYNC copies this thread's no_new_privs to the other threads
	defer runtime.UnlockOSThread()
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("set no_new_privs: %w", err)
	}
	return seccomp.Load(program(arch), unix.SECCOMP_FILTER_FLAG_TSYNC|unix.SECCOMP_FILTER_FLAG_TSYNC_ESRCH)
}
