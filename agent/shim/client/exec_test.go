package client_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/client"
	"github.com/holt-project/holt/agent/shim/protocol"
)

// exec runs inside with the arguments in a container, to its end.
func (p *pod) exec(id string, args ...string) (code int, stdout, stderr string) {
	p.t.Helper()
	e, err := p.Exec(timeout(p.t), id, protocol.Exec{Args: append([]string{"/inside"}, args...)})
	if err != nil {
		p.t.Fatal(err)
	}
	defer e.Close()
	var out, errs bytes.Buffer
	result, err := e.Output(&out, &errs)
	if err != nil {
		p.t.Fatal(err)
	}
	return result.ExitCode, out.String(), errs.String()
}

func TestExecRunsInTheContainer(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	c := p.container("main", "sleep")
	p.run(c)
	if code, out, errs := p.exec("main", "say", "5"); code != 5 || out != "to stdout\n" || errs != "to stderr\n" {
		t.Errorf("code %d, %q, %q", code, out, errs)
	}
	if code, out, _ := p.exec("main", "bytes", "300000"); code != 0 || len(out) != 300000 {
		t.Errorf("code %d, %d bytes", code, len(out))
	}
	_, inside, _ := p.exec("main", "namespaces")
	mine, _ := os.Readlink("/proc/self/ns/mnt")
	if strings.Contains(inside, mine) || !strings.HasSuffix(inside, "web-0\n") {
		t.Errorf("namespaces %q", inside)
	}
	if _, fds, _ := p.exec("main", "fds"); strings.Contains(fds, "cgroup") || strings.Count(fds, "\n") > 5 {
		t.Errorf("descriptors %q", fds)
	}
	// Runtimes such as the JVM look for their limits in the cgroup that this file names.
	_, own, _ := p.exec("main", "cat", "/proc/self/cgroup")
	if code, first, _ := p.exec("main", "cat", "/proc/1/cgroup"); code != 0 || own != first {
		t.Errorf("the cgroups are\n%s\nand the container's are\n%s", own, first)
	}
}

func TestAnExecWithATerminalHasTERM(t *testing.T) {
	t.Parallel()
	wantTERMOnlyWithATerminal(t, newPod(t))
}

func wantTERMOnlyWithATerminal(t *testing.T, p *pod) {
	t.Helper()
	c := p.container("terminal", "sleep")
	c.Spec.Mounts = append(c.Spec.Mounts, specs.Mount{
		Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"newinstance", "ptmxmode=0666", "mode=0620"},
	})
	p.run(c)
	for _, tty := range []bool{true, false} {
		e, err := p.Exec(timeout(t), c.ID, protocol.Exec{Args: []string{"/inside", "cat", "/proc/self/environ"}, TTY: tty})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		var out bytes.Buffer
		result, err := e.Output(&out, &out)
		if err != nil || result.ExitCode != 0 || strings.Contains(out.String(), "TERM=xterm\x00") != tty {
			t.Errorf("terminal %t: %+v, %q, %v", tty, result, out.String(), err)
		}
	}
}

func TestExecTakesInput(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	c := p.container("main", "sleep")
	c.Spec.Mounts = append(c.Spec.Mounts, specs.Mount{
		Destination: "/dev/pts", Type: "devpts", Source: "devpts", Options: []string{"newinstance", "ptmxmode=0666", "mode=0620"},
	})
	p.run(c)
	for _, tty := range []bool{false, true} {
		e, err := p.Exec(timeout(t), "main", protocol.Exec{Args: []string{"/inside", "echo"}, Stdin: true, TTY: tty})
		if err != nil {
			t.Fatal(err)
		}
		defer e.Close()
		if err := e.Resize(protocol.Size{Width: 100, Height: 50}); err != nil {
			t.Error(err)
		}
		if _, err := e.Write([]byte("hello\n")); err != nil {
			t.Error(err)
		}
		var out bytes.Buffer
		result, err := e.Output(&out, &out)
		if err != nil || result.ExitCode != 0 || !strings.Contains(out.String(), "got hello") {
			t.Errorf("tty %v: %+v, %q, %v", tty, result, out.String(), err)
		}
	}
	e, err := p.Exec(timeout(t), "main", protocol.Exec{Args: []string{"/inside", "echo"}, Stdin: true})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	var out bytes.Buffer
	if err := e.CloseWrite(); err != nil {
		t.Error(err)
	}
	if _, err := e.Output(&out, &out); err != nil || out.String() != "got " {
		t.Errorf("%q, %v", out.String(), err)
	}
}

func TestExecEndsWithItsCaller(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("main", "sleep"))
	p.exec("main", "orphan") // the child of another execution has to survive
	wantExecToEndWithCaller(t, p, "main")
}

func wantExecToEndWithCaller(t *testing.T, p *pod, id string) {
	t.Helper()
	before := len(p.processes())
	ctx, cancel := context.WithCancel(timeout(t))
	e, err := p.Exec(ctx, id, protocol.Exec{Args: []string{"/inside", "family"}})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	ready := &signalWriter{want: "left\n", seen: make(chan struct{})}
	ended := make(chan error, 1)
	go func() {
		_, err := e.Output(ready, ready)
		ended <- err
	}()
	<-ready.seen
	if now := len(p.processes()); now < before+3 {
		t.Errorf("%d processes, %d before", now, before)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	await(t, "the execution to end", func() bool { return len(p.processes()) == before })
	if code, _, _ := p.exec(id, "say", "0"); code != 0 {
		t.Errorf("the container is harmed: %d", code)
	}
}

func TestExecEndsThoughItsInputWaits(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("main", "sleep"))
	before := len(p.processes())
	ctx, cancel := context.WithCancel(timeout(t))
	e, err := p.Exec(ctx, "main", protocol.Exec{Args: []string{"/inside", "stubborn"}, Stdin: true})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	ready := &signalWriter{want: "ready\n", seen: make(chan struct{})}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = e.Output(ready, ready)
	}()
	<-ready.seen
	wrote := make(chan error, 1)
	go func() {
		_, err := e.Write(make([]byte, 4<<20)) // nobody reads it
		wrote <- err
	}()
	cancel()
	if err := <-wrote; !errors.Is(err, context.Canceled) {
		t.Errorf("the write ended with %v", err)
	}
	<-ended
	await(t, "the execution to end", func() bool { return len(p.processes()) == before })
}

// signalWriter tells when it has seen a text.
type signalWriter struct {
	all, want string
	seen      chan struct{}
}

func (w *signalWriter) Write(p []byte) (int, error) {
	had := strings.Contains(w.all, w.want)
	w.all += string(p)
	if !had && strings.Contains(w.all, w.want) {
		close(w.seen)
	}
	return len(p), nil
}

func TestWhatExecLeavesBehindStays(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("main", "sleep"))
	before := len(p.processes())
	if code, out, _ := p.exec("main", "orphan"); code != 0 || !strings.Contains(out, "left\n") {
		t.Errorf("code %d, %q", code, out)
	}
	if now := len(p.processes()); now != before+1 {
		t.Errorf("%d processes, %d before", now, before)
	}
	if err := p.Shutdown(timeout(t)); err != nil {
		t.Fatal(err)
	}
	p.wantNothingLeft()
}

func TestExecEndsWithItsContainerAndShim(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("main", "sleep"))
	start := func() (*client.Execution, chan error) {
		e, err := p.Exec(timeout(t), "main", protocol.Exec{Args: []string{"/inside", "stubborn"}})
		if err != nil {
			t.Fatal(err)
		}
		ready := &signalWriter{want: "ready\n", seen: make(chan struct{})}
		ended := make(chan error, 1)
		go func() {
			result, err := e.Output(ready, ready)
			if err == nil && result.ExitCode != 137 {
				err = errors.New("it ended by itself")
			}
			ended <- err
		}()
		<-ready.seen
		return e, ended
	}
	e, ended := start()
	defer e.Close()
	if err := p.Signal(timeout(t), "main", int(unix.SIGKILL)); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
	p.waitFor("main", func(s protocol.ContainerStatus) bool { return s.Status == protocol.Exited })
	var refused *protocol.Error
	if _, err := p.Exec(timeout(t), "main", protocol.Exec{Args: []string{"/inside"}}); !errors.As(err, &refused) || refused.Code != protocol.CodeState {
		t.Errorf("in a container that has exited: %v", err)
	}
	if err := p.Remove(timeout(t), "main"); err != nil {
		t.Fatal(err)
	}
	p.run(p.container("main", "sleep"))
	e, ended = start()
	defer e.Close()
	state, err := p.State(timeout(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Kill(state.ShimPID, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err == nil {
		t.Error("no error when the shim dies")
	}
	if err := client.Cleanup(timeout(t), p.launch.Dir); err != nil {
		t.Fatal(err)
	}
	p.wantNothingLeft()
}

func TestExecOfWhatCannotRun(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.run(p.container("main", "sleep"))
	for _, c := range []struct {
		id   string
		exec protocol.Exec
		code protocol.Code
	}{
		{"main", protocol.Exec{Args: []string{"/no-such"}}, protocol.CodeRuntime},
		{"main", protocol.Exec{}, protocol.CodeInvalid},
		{"other", protocol.Exec{Args: []string{"/inside"}}, protocol.CodeNotFound},
	} {
		var refused *protocol.Error
		if _, err := p.Exec(timeout(t), c.id, c.exec); !errors.As(err, &refused) || refused.Code != c.code {
			t.Errorf("%s %v: %v", c.id, c.exec.Args, err)
		}
	}
	if left, _ := filepath.Glob("/sys/fs/cgroup/*" + p.launch.Pod.CgroupParent + "/main/exec-*"); len(left) > 0 {
		t.Errorf("left %v", left)
	}
	if code, _, _ := p.exec("main", "say", "0"); code != 0 {
		t.Errorf("code %d", code)
	}
}
