//go:build linux && cgo

package supervisor

import (
	"os"
	"os/signal"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"
)

// siginfo is the beginning of the kernel's siginfo_t for SIGCHLD (sigaction(2)).
type siginfo struct {
	_   [3]int32
	_   [unsafe.Sizeof(uintptr(0)) - 4]byte // the union is aligned to a pointer
	pid int32
	_   [128]byte
}

// reaper collects the orphans that the shim has adopted.
type reaper struct {
	wake chan os.Signal // holds one wake-up
	// forking is held shared from the fork of a process until the process is excluded.
	forking sync.RWMutex
	// commands is held shared while an external runtime or a hook runs, because os/exec waits for that process.
	commands sync.RWMutex
	// excluded has the IDs of the processes that other goroutines wait for.
	excluded sync.Map
}

// exclude leaves a process to the caller, which waits for it and then calls release.
func (r *reaper) exclude(pid int) { r.excluded.Store(pid, nil) }

// release ends an exclusion. It reaps again, because the last round may have stopped at this process.
func (r *reaper) release(pid int) {
	r.excluded.Delete(pid)
	select {
	case r.wake <- unix.SIGCHLD:
	default:
	}
}

// run reaps forever. It needs a goroutine of its own, because reap waits for every fork, and a fork into a throttled
// container takes seconds. Neither the deadline nor the result of another exec may wait for that.
func (r *reaper) run() {
	signal.Notify(r.wake, unix.SIGCHLD)
	for {
		r.reap()
		<-r.wake
	}
}

// reap collects the orphans that have exited. It peeks first (WNOWAIT), and stops at an excluded process. It also stops at
// any error, which usually means that no child is left. The next call collects whatever remains.
func (r *reaper) reap() {
	r.forking.Lock()
	defer r.forking.Unlock()
	r.commands.Lock()
	defer r.commands.Unlock()
	for {
		var info siginfo
		err := unix.Waitid(unix.P_ALL, 0, (*unix.Siginfo)(unsafe.Pointer(&info)), unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		if err != nil || info.pid == 0 {
			return
		}
		if _, excluded := r.excluded.Load(int(info.pid)); excluded {
			return
		}
		if _, err := unix.Wait4(int(info.pid), nil, unix.WNOHANG, nil); err != nil {
			return
		}
	}
}
