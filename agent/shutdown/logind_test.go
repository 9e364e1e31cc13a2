package shutdown_test

import (
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/holt-project/holt/agent/shutdown"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	logindPath = "/org/freedesktop/login1"
	logindName = "org.freedesktop.login1"
)

// logind is the part of systemd's that holds up shutdowns.
type logind struct{ locks chan lock }

// lock is a pipe: its end at ours tells that nobody has theirs any more.
type lock struct{ ours, theirs *os.File }

// Inhibit is called over the bus.
func (l logind) Inhibit(what, _, _, mode string) (dbus.UnixFD, *dbus.Error) {
	ours, theirs, err := os.Pipe()
	if err != nil || what != "shutdown" || mode != "delay" {
		return 0, dbus.MakeFailedError(os.ErrInvalid)
	}
	fd := theirs.Fd() // before the test can close it
	l.locks <- lock{ours, theirs}
	return dbus.UnixFD(fd), nil // the bus sends a copy
}

// bus starts a message bus of the test's own, which the code under test takes for the system's.
func bus(t *testing.T) (*dbus.Conn, *os.Process) {
	program, err := exec.LookPath("dbus-daemon")
	if err != nil {
		testkit.NotApplicable(t, "needs dbus-daemon (Debian: apt-get install dbus-daemon)")
	}
	dir := t.TempDir()
	address := "unix:path=" + filepath.Join(dir, "bus")
	config := filepath.Join(dir, "config")
	if err := os.WriteFile(config, []byte(`<busconfig><type>session</type><listen>`+address+`</listen><policy context="default">
<allow send_destination="*" eavesdrop="true"/><allow eavesdrop="true"/><allow own="*"/></policy></busconfig>`), 0o600); err != nil {
		t.Fatal(err)
	}
	daemon := exec.Command(program, "--config-file="+config, "--nofork", "--print-address")
	out, err := daemon.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := daemon.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = daemon.Process.Kill()
		_ = daemon.Wait()
	})
	if _, err := out.Read(make([]byte, 256)); err != nil { // its address: it listens
		t.Fatal(err)
	}
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", address)
	conn, err := dbus.Connect(address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn, daemon.Process
}

func TestLogindTellsOfAReboot(t *testing.T) {
	conn, daemon := bus(t)
	l := logind{make(chan lock, 1)}
	if err := conn.Export(l, logindPath, logindName+".Manager"); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.RequestName(logindName, 0); err != nil {
		t.Fatal(err)
	}
	n := newNode("web")
	lines := make(logLines, 100)
	n.log = slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelDebug}))
	m := n.manager(shutdown.Periods{All: time.Minute})
	start(t, m.Run)
	start(t, m.Follow)
	announce := func(begins bool) {
		if err := conn.Emit(logindPath, logindName+".Manager.PrepareForShutdown", begins); err != nil {
			t.Fatal(err)
		}
	}
	first := <-l.locks
	announce(true)
	<-n.first // so the agent has its copy
	if err := first.theirs.Close(); err != nil {
		t.Error(err)
	}
	if _, err := io.ReadAll(first.ours); err != nil { // until the agent lets the machine go
		t.Error(err)
	}
	if ended := n.all(); len(ended) != 1 || m.NotReady() == "" {
		t.Errorf("ended %v, not ready: %q", ended, m.NotReady())
	}
	announce(false)
	second := <-l.locks // held anew
	defer second.theirs.Close()
	if m.NotReady() != "" {
		t.Errorf("not ready after it was called off: %q", m.NotReady())
	}

	// In a slow shutdown systemd stops the bus before the agent. The log must not report that as a fault.
	<-m.Begin()
	if err := daemon.Kill(); err != nil {
		t.Fatal(err)
	}
	line := <-lines
	for !strings.Contains(line, "logind") {
		line = <-lines
	}
	if !strings.Contains(line, "level=DEBUG") {
		t.Errorf("the log says: %s", line)
	}
}

// logLines hands each line of a log to the test.
type logLines chan string

func (l logLines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}
