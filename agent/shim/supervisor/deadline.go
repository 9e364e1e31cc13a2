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

// deadline ends the pod at a time that the agent moves on. It has two clocks, which go on while the machine sleeps. The
// first wakes the shim, which kills the pod's groups and records how the containers ended. The second is for a shim that
// cannot: the kernel kills it, also while it is stopped, and with it its containers; it runs nothing of its own any more
// when it is woken.
type deadline struct {
	fd     int // of a timerfd
	alarm  *os.File
	killer int32         // a POSIX timer
	passed chan struct{} // closed when the alarm has gone off
}

// newDeadline returns one that is set to until; zero is never.
func newDeadline(until time.Duration) (*deadline, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("the pod's deadline: %w", err)
	}
	d := &deadline{fd: fd, alarm: os.NewFile(uintptr(fd), "deadline"), passed: make(chan struct{})}
	if d.killer, err = newKiller(); err != nil {
		return nil, errors.Join(fmt.Errorf("the pod's deadline: %w", err), d.alarm.Close())
	}
	go d.wait() // ends with the process
	return d, d.set(until)
}

// sigevent is the kernel's struct sigevent (timer_create(2)).
type sigevent struct {
	value          uintptr
	signal, notify int32
	_              [48]byte
}

// newKiller makes a timer that kills this process.
func newKiller() (int32, error) {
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
	var times [8]byte
	if _, err := d.alarm.Read(times[:]); err == nil {
		close(d.passed)
	}
}

// set moves the deadline; zero takes it away. A pod whose time was up is dead, whatever comes after.
func (d *deadline) set(until time.Duration) error {
	select {
	case <-d.passed:
		return protocol.Errorf(protocol.CodeState, "the pod's deadline has passed")
	default:
	}
	var killAt, endAt unix.ItimerSpec // zero stops a timer
	if until != 0 {
		killAt.Value, endAt.Value = unix.NsecToTimespec(int64(max(1, until))), unix.NsecToTimespec(int64(max(1, until-protocol.EndEarly)))
	}
	_, _, errno := unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(d.killer), unix.TFD_TIMER_ABSTIME,
		uintptr(unsafe.Pointer(&killAt)), 0, 0, 0)
	if errno != 0 {
		return fmt.Errorf("the pod's deadline: %w", errno)
	}
	if err := unix.TimerfdSettime(d.fd, unix.TFD_TIMER_ABSTIME, &endAt, nil); err != nil {
		return fmt.Errorf("the pod's deadline: %w", err)
	}
	return nil
}

// end kills all containers when the pod's time is up. What is left of it the agent cleans up, as of a shim that was killed: one that
// was just being made ends with this process.
func (*deadline) end(s *Supervisor) error {
	s.log.Warn("no server has said in time that the pod may go on; it ends")
	ctx, cancel := context.WithTimeout(context.Background(), protocol.EndEarly)
	defer cancel()
	state, _ := s.state()
	errs := make([]error, len(state.Containers))
	var all sync.WaitGroup // at once, because a throttled container dies slowly
	for i, status := range state.Containers {
		if c := s.containers.find(status.ID); c != nil {
			all.Go(func() {
				errs[i] = c.group.Kill(ctx)
				select {
				case <-c.exited: // on the disk too
				case <-ctx.Done():
				}
			})
		}
	}
	all.Wait()
	return errors.Join(append(errs, errors.New("the pod's time was up"))...)
}
