//go:build linux && cgo

package supervisor

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/sleep"
)

// This file implements protocol.OpPause. It has nothing to do with the pause process of a shared PID namespace.

// frozenCheckInterval is how often the shim checks that no other program has thawed a paused pod.
const frozenCheckInterval = 100 * time.Millisecond

// errResumed is the cause with which a pause ends normally.
var errResumed = errors.New("the client has ended the pause")

// freezer keeps pauses apart from the operations that do not work in a frozen cgroup, such as forking and killing.
type freezer struct {
	mu         sync.Mutex
	operations int                     // how many are in progress; guarded by mu
	endPause   context.CancelCauseFunc // nil unless the pod may be frozen; guarded by mu
	changed    chan struct{}           // closed and replaced when an operation or a pause ends; guarded by mu
}

// awaitThaw waits for the end of the current pause, if there is one. No other pause begins until done is called. Calls may
// be nested.
func (f *freezer) awaitThaw() (done func()) { return f.beginOperation(nil) }

// interrupt is like awaitThaw, but ends the current pause, whose client is told why.
func (f *freezer) interrupt(why string) (done func()) {
	return f.beginOperation(protocol.Errorf(protocol.CodeState, "%s", why))
}

func (f *freezer) beginOperation(interruption error) (done func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.operations++ // before the wait, so that the next pause cannot overtake this operation
	for f.endPause != nil {
		if interruption != nil {
			f.endPause(interruption)
		}
		changed := f.changed
		f.mu.Unlock()
		<-changed
		f.mu.Lock()
	}
	return func() { f.change(func() { f.operations-- }) }
}

// beginPause waits until neither an operation nor another pause is in progress. From then on, interrupt calls end. The
// caller must call done once it has thawed the pod.
func (f *freezer) beginPause(ctx context.Context, end context.CancelCauseFunc) (done func(), err error) {
	for ctx.Err() == nil {
		f.mu.Lock()
		idle := f.operations == 0 && f.endPause == nil
		if idle {
			f.endPause = end
		}
		changed := f.changed
		f.mu.Unlock()
		if idle {
			return func() { f.change(func() { f.endPause = nil }) }, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, context.Cause(ctx)
}

// change calls do under the lock, and wakes the goroutines that are waiting.
func (f *freezer) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
	close(f.changed)
	f.changed = make(chan struct{})
}

// canPause reports whether the shim can freeze its pod. A shim inside the pod's cgroup would freeze itself.
func (s *Supervisor) canPause() bool {
	insidePod := strings.HasPrefix(s.pod.GroupOfShim()+"/", s.pod.CgroupParent+"/")
	return !insidePod && s.group.CanFreeze()
}

// pause freezes the pod for the peer of conn. A failed write is ignored, because the read then fails too and ends the pause.
func (srv *server) pause(conn *net.UnixConn, in *protocol.Reader, limit time.Duration) {
	ctx, end := context.WithCancelCause(context.Background())
	defer end(nil)
	go func() { // exits at the latest when serve closes the connection
		var request protocol.Request
		if err := in.Read(&request); err != nil || request.Op != protocol.OpResume {
			end(protocol.Errorf(protocol.CodeState, "the client has disconnected"))
			return
		}
		end(errResumed)
	}()
	ctx, cancel := context.WithTimeoutCause(ctx, limit, protocol.Errorf(protocol.CodeExpired, "the pause has reached its limit of %s", limit))
	defer cancel()

	var err error
	switch {
	case limit <= 0 || limit > protocol.MaxPause:
		err = protocol.Errorf(protocol.CodeInvalid, "pause: the limit must be positive and at most %s", protocol.MaxPause)
	case !srv.s.canPause():
		err = protocol.Errorf(protocol.CodeInvalid, "pause: the node has no cgroup freezer, or the shim runs in its pod's cgroup")
	default:
		err = srv.s.keepFrozen(ctx, end, limit, func() { _ = protocol.Write(conn, responseFor(nil)) })
	}
	_ = protocol.Write(conn, responseFor(err))
	srv.s.idleTimer.reset()
}

// keepFrozen freezes the pod, calls frozen, and thaws the pod when ctx is canceled. It returns nil only if the cause was
// errResumed and the pod was frozen all along.
func (s *Supervisor) keepFrozen(ctx context.Context, end context.CancelCauseFunc, limit time.Duration, frozen func()) (err error) {
	done, err := s.freezer.beginPause(ctx, end)
	if err != nil {
		return err
	}
	defer done()
	guard, err := startThawGuard(s, limit)
	if err != nil {
		return err
	}
	defer func() {
		if thawErr := s.group.Thaw(); thawErr != nil {
			s.log.Error("cannot thaw the pod; leaving that to the guard process", "error", thawErr)
			err = errors.Join(err, guard.trigger())
			return
		}
		guard.dismiss()
	}()
	if err := s.group.Freeze(ctx); err != nil {
		return err
	}
	if err := s.checkRuntimeUsesCgroups(); err != nil {
		return err
	}
	frozen()

	// Nothing freezes the pod again after a thaw, so a pod that is frozen at the end has been frozen all along.
	for {
		continues := sleep.For(ctx, frozenCheckInterval)
		if !continues && context.Cause(ctx) != errResumed {
			return context.Cause(ctx)
		}
		stillFrozen, err := s.group.Frozen()
		switch {
		case err != nil:
			return err
		case !stillFrozen:
			return protocol.Errorf(protocol.CodeState, "another program has thawed the pod's cgroup")
		case !continues:
			return nil
		}
	}
}

// checkRuntimeUsesCgroups fails if an external runtime runs a container outside its cgroup, where the freezer misses it.
func (s *Supervisor) checkRuntimeUsesCgroups() error {
	if s.pod.Runtime == "" {
		return nil
	}
	statuses, _ := s.containers.statuses()
	for _, status := range statuses {
		members, err := s.group.Child(status.ID).Processes()
		if err != nil {
			return err
		}
		isAlive := status.Status != protocol.Exited && unix.Kill(status.PID, 0) == nil
		if isAlive && len(members) == 0 {
			return protocol.Errorf(protocol.CodeRuntime, "the runtime %s runs container %s outside its cgroup; enable cgroups in that runtime",
				s.pod.Runtime, status.ID)
		}
	}
	return nil
}
