//go:build linux && cgo

package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
)

// deadline kills the pod at a time that the agent keeps extending. It has two timers, and both keep counting while the
// machine is suspended. The alarm wakes the shim, which kills the containers and records their exits. The kill timer covers
// a shim that cannot do that: the kernel kills the shim, even while it is stopped, and its containers die with it. So a
// shim that wakes up too late runs no more code.
type deadline struct {
	fd        int // of a timerfd
	alarm     *os.File
	killTimer int32         // a POSIX timer
	passed    chan struct{} // closed when the alarm has gone off
}

// newDeadline returns a deadline that is set to until. Zero means never.
func newDeadline(until time.Duration) (*deadline, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("create the alarm for the pod's deadline: %w", err)
	}
	d := &deadline{fd: fd, alarm: os.NewFile(uintptr(fd), "deadline"), passed: make(chan struct{})}
	if d.killTimer, err = newKillTimer(); err != nil {
		return nil, errors.Join(fmt.Errorf("create the kill timer for the pod's deadline: %w", err), d.alarm.Close())
	}
	go d.wait()            // runs until the process exits
	return d, d.set(until) // if set fails, the shim exits, which releases both timers
}

// sigevent is the kernel's struct sigevent (timer_create(2)).
type sigevent struct {
	value          uintptr
	signal, notify int32
	_              [48]byte
}

// newKillTimer creates a timer that kills this process.
func newKillTimer() (int32, error) {
	const byProcess = 0 // SIGEV_SIGNAL
	event := sigevent{signal: int32(unix.SIGKILL), notify: byProcess}
	var id int32
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&id)))
	if errno != 0 {
		return 0, errno
	}
	return id, nil
}

func (d *deadline) wait() {
	var expirations [8]byte
	if _, err := d.alarm.Read(expirations[:]); err == nil {
		close(d.passed)
	}
}

// set moves the deadline, or removes it if until is zero. Once the deadline has passed, it cannot be extended.
func (d *deadline) set(until time.Duration) error {
	select {
	case <-d.passed:
		return protocol.Errorf(protocol.CodeState, "the pod's deadline has passed")
	default:
	}
	var killAt, alarmAt unix.ItimerSpec // zero stops a timer
	if until != 0 {
		killAt.Value = unix.NsecToTimespec(int64(max(1, until)))
		alarmAt.Value = unix.NsecToTimespec(int64(max(1, until-protocol.EndEarly)))
	}
	_, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(d.killTimer), unix.TFD_TIMER_ABSTIME,
		uintptr(unsafe.Pointer(&killAt)), 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("set the kill timer for the pod's deadline: %w", errno)
	}
	if err := unix.TimerfdSettime(d.fd, unix.TFD_TIMER_ABSTIME, &alarmAt, nil); err != nil {
		return fmt.Errorf("set the alarm for the pod's deadline: %w", err)
	}
	return nil
}

// expire kills all containers when the deadline has passed. The agent cleans up the rest, as it does after a shim is
// killed. A container that is still being created dies with this process. expire always returns an error, which includes
// any failures to kill a container.
func (*deadline) expire(s *Supervisor) error {
	s.log.Warn("killing the pod because no server confirmed in time that it may keep running")
	s.freezer.interrupt("the pod's deadline has passed") // never marked as done, so no other pause begins
	ctx, cancel := context.WithTimeout(context.Background(), protocol.EndEarly)
	defer cancel()
	state, _ := s.state()
	errs := make([]error, len(state.Containers))
	var all sync.WaitGroup // in parallel, because a throttled container dies slowly
	for i, status := range state.Containers {
		if c := s.containers.find(status.ID); c != nil {
			all.Go(func() {
				errs[i] = c.group.Kill(ctx)
				select {
				case <-c.exited: // its exit is on disk
				case <-ctx.Done():
				}
			})
		}
	}
	all.Wait()
	return errors.Join(append(errs, errors.New("the pod's deadline has passed"))...)
}
