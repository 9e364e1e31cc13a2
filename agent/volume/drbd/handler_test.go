package drbd

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func newEngine(t *testing.T) *Engine {
	dir := t.TempDir()
	e := &Engine{Handler: filepath.Join(dir, HandlerName), CallDir: filepath.Join(dir, "the agent's calls")}
	testkit.Must(t, e.writeHandler())
	return e
}

// ask runs the handler as the kernel does.
func ask(t *testing.T, e *Engine, question Question, about string) *exec.Cmd {
	handler := exec.Command(e.Handler, string(question), about)
	handler.Env = []string{"PATH=/sbin:/usr/sbin:/bin:/usr/bin"}
	handler.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	testkit.Must(t, handler.Start())
	t.Cleanup(func() { _ = syscall.Kill(-handler.Process.Pid, syscall.SIGKILL) })
	return handler
}

func awaitCall(t *testing.T, e *Engine) Call {
	var calls []Call
	testkit.Await(t, "the handler asks", func() bool {
		calls, _ = e.Calls()
		return calls != nil
	})
	return calls[0]
}

func exitCode(handler *exec.Cmd) int {
	_ = handler.Wait()
	return handler.ProcessState.ExitCode()
}

func TestTheHandlerEndsWithTheAnswer(t *testing.T) {
	e := newEngine(t)
	for _, c := range []struct {
		question Question
		about    string
		yes      bool
		want     int
	}{
		{FencePeer, "holt-17000", true, 5},
		{FencePeer, "holt-17000", false, 1},
		{BeforeResyncTarget, "minor-17000", true, 0},
		{BeforeResyncTarget, "minor-17000", false, 1},
	} {
		handler := ask(t, e, c.question, c.about)
		call := awaitCall(t, e)
		if again, _ := e.Calls(); call.Minor != 17000 || call.Question != c.question || again != nil {
			t.Errorf("%+v: the call is %+v, and then %+v", c, call, again)
		}
		call.Answer(c.yes)
		if exitCode(handler) != c.want {
			t.Errorf("%+v: %s", c, handler.ProcessState)
		}
	}
	if code := exitCode(ask(t, e, "after-resync-target", "minor-17000")); code != 0 {
		t.Errorf("a notice ends with %d", code)
	}
}

func TestTheNextAgentFindsTheCall(t *testing.T) {
	first := newEngine(t)
	handler := ask(t, first, FencePeer, "holt-17001")
	awaitCall(t, first)
	awaitCall(t, &Engine{CallDir: first.CallDir}).Answer(true)
	if exitCode(handler) != 5 {
		t.Error(handler.ProcessState)
	}
}

func TestAHandlerWithoutItsFolderSaysNo(t *testing.T) {
	e := newEngine(t)
	testkit.Must(t, os.Remove(e.CallDir))
	if code := exitCode(ask(t, e, BeforeResyncTarget, "minor-17000")); code != 1 {
		t.Errorf("it ends with %d", code)
	}
}

func TestAKilledHandlerLeavesNothing(t *testing.T) {
	e := newEngine(t)
	handler := ask(t, e, FencePeer, "holt-17000")
	awaitCall(t, e)
	testkit.Must(t, syscall.Kill(-handler.Process.Pid, syscall.SIGKILL))
	exitCode(handler)
	testkit.Await(t, "the pipe is removed", func() bool {
		_, _ = (&Engine{CallDir: e.CallDir}).Calls()
		left, _ := os.ReadDir(e.CallDir)
		return len(left) == 0
	})
}
