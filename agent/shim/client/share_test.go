package client_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
)

func TestContainersShareTheirProcesses(t *testing.T) {
	t.Parallel()
	p := newPod(t, func(pod *protocol.Pod) { pod.SharePID = true })
	a := p.container("a", "sleep")
	b := p.container("b", "stubborn")
	p.run(a)
	p.run(b)
	p.waitLine(b, "stdout F ready")
	if code, out, errs := p.exec("a", "zombie"); code != 0 {
		t.Errorf("code %d, %q, %q", code, out, errs)
	}
	var seen string
	await(t, "the zombies to be collected", func() bool {
		_, seen, _ = p.exec("a", "pids")
		return !strings.Contains(seen, " Z ") && !strings.Contains(seen, " X ")
	})
	for _, want := range []string{"1 S holt-pause pause", "/inside sleep", "/inside stubborn"} {
		if !strings.Contains(seen, want) {
			t.Errorf("%q is not in %q", want, seen)
		}
	}
	// The end of one harms no other.
	if err := p.Signal(timeout(t), "a", int(unix.SIGKILL)); err != nil {
		t.Fatal(err)
	}
	p.waitFor("a", func(s protocol.ContainerStatus) bool { return s.Status == protocol.Exited })
	_, seen, _ = p.exec("b", "pids")
	if strings.Contains(seen, "/inside sleep") || !strings.Contains(seen, "/inside stubborn") {
		t.Errorf("processes %q", seen)
	}
	if err := p.Shutdown(timeout(t)); err != nil {
		t.Fatal(err)
	}
	p.wantNothingLeft()
}

// Who may look into the processes of a pod finds nothing of the machine in the first one.
func TestTheSharedFirstProcessLeadsNowhere(t *testing.T) {
	t.Parallel()
	for _, users := range []*protocol.Users{nil, {First: 1 << 20, Count: 1 << 16}} {
		t.Run(fmt.Sprintf("own users %t", users != nil), func(t *testing.T) {
			t.Parallel()
			p := newPod(t, func(pod *protocol.Pod) {
				pod.SharePID = true
				pod.Users = users
			})
			c := p.container("debug", "reach", "1")
			caps := []string{"CAP_SYS_PTRACE"}
			c.Spec.Process.Capabilities = &specs.LinuxCapabilities{Bounding: caps, Effective: caps, Permitted: caps}
			p.runToEnd(c)
			const none = "0000000000000000"
			want := []string{"files []", "program false", "net true", "ipc true", "uts true", "CapPrm:\t" + none, "CapBnd:\t" + none}
			if diff := cmp.Diff(want, strings.Split(strings.ReplaceAll(strings.Join(p.lines(c), "\n"), "stdout F ", ""), "\n")); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestAPodEndsWithItsFirstProcess(t *testing.T) {
	t.Parallel()
	p := newPod(t, func(pod *protocol.Pod) { pod.SharePID = true })
	p.run(p.container("a", "stubborn"))
	state, err := p.State(timeout(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, pid := range p.processes() {
		if pid != state.ShimPID && pid != state.Containers[0].PID {
			if err := unix.Kill(pid, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
		}
	}
	await(t, "the shim to end", func() bool {
		_, err := client.Attach(timeout(t), p.launch.Dir, nil)
		return err != nil
	})
	if err := client.Cleanup(timeout(t), p.launch.Dir); err != nil {
		t.Fatal(err)
	}
	p.wantNothingLeft(state.ShimPID, state.Containers[0].PID)
}

func TestAContainerJoinsAnotherOnesProcesses(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("main", "stubborn"))
	debug := p.container("debug", "pids")
	debug.Target = "main"
	if got := p.runToEnd(debug); got.ExitCode != 0 {
		t.Errorf("status %+v", got)
	}
	if lines := strings.Join(p.lines(debug), "\n"); !strings.Contains(lines, "1 S /inside stubborn") {
		t.Errorf("processes %q", lines)
	}
	if state, err := p.State(timeout(t)); err != nil || state.Containers[0].Status != protocol.Running {
		t.Errorf("the target is harmed: %+v, %v", state, err)
	}
	late := p.container("late", "pids")
	late.Target = "gone"
	var refused *protocol.Error
	if err := p.Create(timeout(t), late); !errors.As(err, &refused) || refused.Code != protocol.CodeState { // it may run later
		t.Errorf("joined a container that is not there: %v", err)
	}
}

// Who shares a container's processes may keep its terminal open, full of input that nobody reads.
func TestAnExitIsToldThoughSomebodyHoldsTheTerminal(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	c := p.container("main", "stubborn")
	c.Stdin = true
	c.TTY = true
	c.Spec.Mounts = append(c.Spec.Mounts, specs.Mount{
		Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"newinstance", "ptmxmode=0666", "mode=0620"},
	})
	p.run(c)
	pid := p.waitFor("main", func(s protocol.ContainerStatus) bool { return s.Status == protocol.Running }).PID
	held, err := os.OpenFile(fmt.Sprintf("/proc/%d/fd/0", pid), unix.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer held.Close()
	in, err := unix.Open(p.StdinPath("main"), unix.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(in)
	full := 0
	await(t, "the input to be full", func() bool {
		if _, err := unix.Write(in, []byte(strings.Repeat("x", 1000)+"\n")); err == nil {
			full = -1
		}
		full++
		return full == 20
	})
	if err := p.Signal(timeout(t), "main", int(unix.SIGKILL)); err != nil {
		t.Fatal(err)
	}
	p.waitFor("main", func(s protocol.ContainerStatus) bool { return s.Status == protocol.Exited })
}
