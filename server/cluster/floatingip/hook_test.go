package floatingip

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// script writes a hook to a directory that only root can change, which rules out the usual temporary directory.
func script(t *testing.T, body string) (Hook, *bytes.Buffer) {
	t.Helper()
	testkit.RequireRoot(t)
	dir, err := os.MkdirTemp("/run", "holt-test-")
	testkit.Must(t, err)
	t.Cleanup(func() { testkit.Must(t, os.RemoveAll(dir)) })
	path := filepath.Join(dir, "hook")
	testkit.Must(t, os.WriteFile(path, []byte("#!/bin/sh\n"+body+"\n"), 0o700))
	var log bytes.Buffer
	return Hook{Path: path, FloatingIP: floating, ServerAddress: netip.MustParseAddr("192.0.2.1"), ServerName: "s1",
		Log: slog.New(slog.NewTextHandler(&log, nil))}, &log
}

func TestAHookThatOthersCanChangeDoesNotRun(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(path string) error
		want  string
	}{
		"owner":              {func(path string) error { return os.Chown(path, 1000, 0) }, "not owned by root"},
		"directory's owner":  {func(path string) error { return os.Chown(filepath.Dir(path), 1000, 0) }, "not owned by root"},
		"group may write":    {func(path string) error { return os.Chmod(path, 0o770) }, "writable"},
		"writable directory": {func(path string) error { return os.Chmod(filepath.Dir(path), 0o757) }, "writable"},
		"not executable":     {func(path string) error { return os.Chmod(path, 0o600) }, "not an executable file"},
		"missing":            {os.Remove, "no such file"},
		"link": {func(path string) error {
			testkit.Must(t, os.Rename(path, path+".real"))
			return os.Symlink(path+".real", path)
		}, "symbolic link"},
	} {
		hook, log := script(t, "echo ran")
		testkit.Must(t, CheckHook(hook.Path))
		testkit.Must(t, c.spoil(hook.Path))
		if err := hook.Run(t.Context()); err == nil || !strings.Contains(err.Error(), c.want) || log.Len() > 0 {
			t.Errorf("%s: the error is %v and the log is %q, want %q and no log", name, err, log, c.want)
		}
	}
	if err := CheckHook("hook"); err == nil || !strings.Contains(err.Error(), "absolute") {
		t.Errorf("a relative path: %v", err)
	}
}

func TestTheHookGetsFixedFactsAndItsOutputIsOnlyLogged(t *testing.T) {
	t.Setenv("HOLT_TOKEN", "inherited")
	hook, log := script(t, `seq 100000; echo "[$# $HOLT_FLOATING_IP $HOLT_SERVER_NAME $HOLT_SERVER_ADDRESS $HOLT_TOKEN]" >&2; exit 3`)
	if err := hook.Run(t.Context()); err == nil || err.Error() != "exit status 3" {
		t.Errorf("the error is %v", err)
	}
	if !strings.Contains(log.String(), "[0 203.0.113.9 s1 192.0.2.1 ]") || log.Len() > 2*maxOutput {
		t.Errorf("the log has %d bytes: %.200s", log.Len(), log)
	}
}

func TestTheHooksChildrenAreKilledWithIt(t *testing.T) {
	hook, _ := script(t, `sleep 100 >"$0.pipe" & wait`)
	testkit.Must(t, syscall.Mkfifo(hook.Path+".pipe", 0o600))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- hook.Run(ctx) }()
	pipe, err := os.Open(hook.Path + ".pipe") // returns once the child has opened the other end
	testkit.Must(t, err)
	defer pipe.Close()
	cancel()
	if err := <-done; err == nil {
		t.Error("a killed hook has succeeded")
	}
	childExited := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, pipe)
		close(childExited)
	}()
	testkit.Await(t, "the exit of the hook's child", func() bool {
		select {
		case <-childExited:
			return true
		default:
			return false
		}
	})
}
