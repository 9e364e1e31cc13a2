package client_test

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/testkit"
)

// newCountingPod runs the container "counter", which keeps appending to a file.
func newCountingPod(t *testing.T, change ...func(*protocol.Pod)) (*pod, protocol.State) {
	p := newPod(t, change...)
	p.run(p.container("counter", "count", "/tmp/count"))
	p.awaitCounting()
	state, err := p.State(timeout(t))
	testkit.Must(t, err)
	return p, state
}

func (p *pod) count() int {
	data, _ := os.ReadFile(filepath.Join(p.rootfs, "tmp", "count"))
	return len(data)
}

func (p *pod) awaitCounting() {
	p.t.Helper()
	before := p.count()
	await(p.t, "the counter to advance", func() bool { return p.count() > before })
}

func (p *pod) pause(limit time.Duration) *client.Pause {
	p.t.Helper()
	pause, err := p.Pause(timeout(p.t), limit)
	testkit.Must(p.t, err)
	p.t.Cleanup(func() { _ = pause.Resume(timeout(p.t)) })
	return pause
}

// wantBroken waits until the pause has ended without Resume, and checks the reason.
func (p *pod) wantBroken(pause *client.Pause, why string) {
	p.t.Helper()
	<-pause.Done()
	if err := pause.Resume(timeout(p.t)); err == nil || !strings.Contains(err.Error(), why) {
		p.t.Errorf("the pause ended with %v, want %q", err, why)
	}
}

func TestAPauseStopsAllProcessesAndDelaysNewOnes(t *testing.T) {
	t.Parallel()
	p, state := newCountingPod(t, func(pod *protocol.Pod) { pod.SharePID = true })
	if !state.CanPause {
		t.Error("the shim does not say that it can pause")
	}
	testkit.Must(t, p.Create(timeout(t), p.container("created", "count", "/tmp/count")))
	pause := p.pause(time.Minute)
	before := p.count()
	results := make(chan error, 3)
	go func() { results <- p.Shim.Start(timeout(t), "created") }()
	go func() { results <- p.Create(timeout(t), p.container("new", "sleep")) }()
	go func() {
		e, err := p.Exec(timeout(t), "counter", protocol.Exec{Args: []string{"/inside", "count", "/tmp/count"}})
		if err == nil {
			e.Close()
		}
		results <- err
	}()
	select {
	case err := <-results:
		t.Fatalf("an operation did not wait for the pause: %v", err)
	case <-time.After(500 * time.Millisecond):
	}
	testkit.Must(t, client.Renew(timeout(t), p.Dir(), in(t, time.Hour)))
	if after := p.count(); after != before {
		t.Errorf("the counter went from %d to %d during the pause", before, after)
	}
	testkit.Must(t, pause.Resume(timeout(t)))
	for range cap(results) {
		testkit.Must(t, <-results)
	}
	p.awaitCounting()
	testkit.Must(t, p.pause(time.Minute).Resume(timeout(t)))
	if inGroup := p.processesIn(p.launch.Pod.ShimCgroup); len(inGroup) != 1 {
		t.Errorf("the shim's cgroup has the processes %v, want only the shim", inGroup)
	}
}

func TestThePauseEndsAtItsLimit(t *testing.T) {
	t.Parallel()
	p, _ := newCountingPod(t)
	pause, err := p.Pause(timeout(t), 500*time.Millisecond)
	if err == nil { // on a busy machine, the limit may expire before the pod is frozen
		p.awaitCounting()
		err = pause.Resume(timeout(t))
	}
	if coded, ok := errors.AsType[*protocol.Error](err); !ok || coded.Code != protocol.CodeExpired {
		t.Errorf("the pause ended with %v", err)
	}
	if _, err := p.Pause(timeout(t), protocol.MaxPause+1); err == nil {
		t.Error("the shim accepts a limit above the maximum")
	}
}

func TestThePauseEndsWhenItsClientIsKilled(t *testing.T) {
	t.Parallel()
	p, _ := newCountingPod(t)
	var conn *net.UnixConn
	testkit.Must(t, protocol.SocketAddress(p.Dir(), func(address *net.UnixAddr) (err error) {
		conn, err = net.DialUnix("unix", nil, address)
		return err
	}))
	began := time.Now()
	testkit.Must(t, protocol.Write(conn, protocol.Request{Op: protocol.OpPause, Limit: time.Minute}))
	var response protocol.Response
	if err := protocol.NewReader(conn).Read(&response); err != nil || response.Error != nil {
		t.Fatal(err, response.Error)
	}

	// Leave the connection to another process, and kill that.
	file, err := conn.File()
	testkit.Must(t, err)
	agent := exec.Command("sleep", "60")
	agent.Stdin = file
	testkit.Must(t, errors.Join(agent.Start(), file.Close(), conn.Close(), agent.Process.Kill()))
	_ = agent.Wait()
	p.awaitCounting()
	if time.Since(began) >= time.Minute {
		t.Error("the pod stayed frozen until the limit")
	}
}

func TestStoppingAPodBreaksItsPause(t *testing.T) {
	t.Parallel()
	for why, stop := range map[string]func(context.Context, *pod, protocol.State) error{
		"signal": func(ctx context.Context, p *pod, _ protocol.State) error {
			return p.Signal(ctx, "counter", int(unix.SIGKILL))
		},
		"shut down": func(ctx context.Context, p *pod, _ protocol.State) error { return p.Shutdown(ctx) },
		"deadline": func(ctx context.Context, p *pod, _ protocol.State) error {
			return client.Renew(ctx, p.Dir(), in(p.t, protocol.EndEarly))
		},
		"closed the connection": func(_ context.Context, _ *pod, s protocol.State) error { return unix.Kill(s.ShimPID, unix.SIGKILL) },
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			p, state := newCountingPod(t)
			pause := p.pause(time.Minute)
			began := time.Now()
			err := stop(timeout(t), p, state)
			if why == "deadline" { // the shim may exit before it has answered
				p.wantBroken(pause, "")
			} else {
				testkit.Must(t, err)
				p.wantBroken(pause, why)
			}
			await(t, "the container's death", func() bool { return !alive(state.Containers[0].PID) })
			if time.Since(began) > 50*time.Second {
				t.Error("the pod stayed frozen until the limit")
			}
		})
	}
}

func TestTheKillTimerOfAStoppedShimKillsAPausedPod(t *testing.T) {
	t.Parallel()
	p, state := newCountingPod(t)
	pause := p.pause(time.Minute)
	testkit.Must(t, client.Renew(timeout(t), p.Dir(), in(t, 3*time.Second)))
	testkit.Must(t, unix.Kill(state.ShimPID, unix.SIGSTOP))
	await(t, "the container's death", func() bool { return !alive(state.Containers[0].PID) })
	p.wantBroken(pause, "")
}

func TestAHungShimDoesNotKeepItsPodFrozen(t *testing.T) {
	t.Parallel()
	p, state := newCountingPod(t)
	pause := p.pause(3 * time.Second)
	testkit.Must(t, unix.Kill(state.ShimPID, unix.SIGSTOP))
	p.awaitCounting()
	testkit.Must(t, unix.Kill(state.ShimPID, unix.SIGCONT))
	if pause.Resume(timeout(t)) == nil {
		t.Error("the pause counts as unbroken")
	}
}

func TestAThawByAnotherProgramBreaksThePause(t *testing.T) {
	t.Parallel()
	p, _ := newCountingPod(t)
	pause := p.pause(time.Minute)
	group, err := cgroup.Open(p.launch.Pod.CgroupParent)
	testkit.Must(t, err)
	testkit.Must(t, group.Thaw())
	if err := pause.Resume(timeout(t)); err == nil || !strings.Contains(err.Error(), "another program") {
		t.Errorf("the pause ended with %v", err)
	}
}

func TestAShimInsideItsPodNeverFreezesIt(t *testing.T) {
	t.Parallel()
	p, state := newCountingPod(t, func(pod *protocol.Pod) { pod.ShimCgroup = "" })
	if _, err := p.Pause(timeout(t), time.Minute); err == nil || state.CanPause {
		t.Errorf("Pause returned %v, and CanPause is %t", err, state.CanPause)
	}
	p.awaitCounting()
}

func wantPauseToStopCounter(t *testing.T, p *pod) {
	p.run(p.container("counter", "count", "/tmp/count"))
	p.awaitCounting()
	pause := p.pause(time.Minute)
	before := p.count()
	<-time.After(100 * time.Millisecond) // the length of the pause
	if after := p.count(); after != before {
		t.Errorf("the counter went from %d to %d during the pause", before, after)
	}
	testkit.Must(t, pause.Resume(timeout(t)))
	p.awaitCounting()
}
