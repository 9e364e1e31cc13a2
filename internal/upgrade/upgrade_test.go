package upgrade_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/compat"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/upgrade"
)

func build(t *testing.T, version string) []byte {
	self, err := os.ReadFile("/proc/self/exe")
	testkit.Must(t, err)
	return fmt.Appendf(self, "%*s", versionSize, version)
}

func query(binary []byte) string {
	return fmt.Sprintf("sha256=%x&size=%d", sha256.Sum256(binary), len(binary))
}

type machine struct {
	t   *testing.T
	dir string
}

func newMachine(t *testing.T) machine {
	m := machine{t, t.TempDir()}
	testkit.Must(t, os.WriteFile(m.dir+"/power", nil, 0o600))
	m.install("old")
	return m
}

func (m machine) install(version string) {
	syscall.ForkLock.RLock() // another test's child would keep the file busy
	defer syscall.ForkLock.RUnlock()
	testkit.Must(m.t, os.WriteFile(m.dir+"/next", build(m.t, version), 0o755))
	testkit.Must(m.t, os.Rename(m.dir+"/next", m.dir+"/holt"))
}

// start runs the installed binary. ended is closed when the process and all that it has started have ended.
func (m machine) start(flag, notifySocket string) (_ *os.Process, ended <-chan struct{}) {
	cmd := exec.Command(m.dir+"/holt", "agent", flag)
	cmd.Dir = m.dir
	cmd.Stderr = m.t.Output()
	cmd.Env = append(os.Environ(), machineVariable+"=1", "NOTIFY_SOCKET="+notifySocket, "GORACE=atexit_sleep_ms=0",
		upgrade.KeyFileVariable+"="+m.dir+"/upgrade.pub")
	testkit.Must(m.t, cmd.Start())
	done := make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(done)
	}()
	m.t.Cleanup(func() {
		_ = os.Remove(m.dir + "/power")
		<-done
	})
	return cmd.Process, done
}

func (m machine) awaitEnd(ended <-chan struct{}) {
	m.t.Helper()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		m.t.Fatal("a process still runs")
	}
}

func (m machine) address() string {
	address, _ := os.ReadFile(m.dir + "/address")
	return string(address)
}

func (m machine) ask(method, query string, body []byte) (upgrade.Status, error) {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", m.address()) }}}
	req, err := http.NewRequest(method, "http://machine/?"+query, bytes.NewReader(body))
	testkit.Must(m.t, err)
	resp, err := client.Do(req)
	if err != nil {
		return upgrade.Status{}, err
	}
	defer resp.Body.Close()
	var answer struct {
		upgrade.Status
		Message string
	}
	err = json.NewDecoder(resp.Body).Decode(&answer)
	if resp.StatusCode != http.StatusOK {
		err = errors.New(answer.Message)
	}
	return answer.Status, err
}

func (m machine) await(version string, trial bool) upgrade.Status {
	m.t.Helper()
	deadline := time.Now().Add(time.Minute)
	tick := time.Tick(50 * time.Millisecond)
	for {
		if s, err := m.ask(http.MethodGet, "", nil); s.Version == version && s.Trial == trial {
			return s
		} else if time.Now().After(deadline) {
			m.t.Fatalf("got %+v, %v; want %s", s, err, version)
		}
		<-tick
	}
}

// want waits until the version runs and is installed, and nothing else is left.
func (m machine) want(version, failure string) {
	m.t.Helper()
	if s := m.await(version, false); !strings.Contains(s.Failure, failure) || failure == "" && s.Failure != "" || s.Staged != "" {
		m.t.Errorf("got %+v, want the failure %q", s, failure)
	}
	if installed, _ := os.ReadFile(m.dir + "/holt"); !bytes.Equal(installed, build(m.t, version)) {
		m.t.Errorf("%s is not installed", version)
	}
	if left, _ := filepath.Glob(m.dir + "/.holt*"); left != nil {
		m.t.Errorf("left behind: %s", left)
	}
}

func (m machine) try(version, timeout string) {
	m.t.Helper()
	binary := build(m.t, version)
	_, err := m.ask(http.MethodPut, query(binary), binary)
	testkit.Must(m.t, err)
	_, err = m.ask(http.MethodPost, query(binary)+"&timeout="+timeout, nil)
	testkit.Must(m.t, err)
}

func TestUpgradesKeepTheProcessAndItsSockets(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	m := newMachine(t)
	process, ended := m.start("", "")
	m.want("old", "")
	address := m.address()
	for _, version := range []string{"new", "newer"} {
		m.try(version, "1m")
		m.want(version, "")
	}
	if m.address() != address {
		t.Error("the socket was not handed over")
	}
	testkit.Must(t, process.Signal(syscall.SIGTERM))
	m.awaitEnd(ended)
}

func TestAFailedBinaryGoesBack(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ version, timeout, systemd, failure string }{
		{"hangs", "1s", "", "not ready within 1s"},
		{"crashes", "1m", "", "exited during startup"},
		{"unready", "1s", "/systemd", "not ready within 1s"},
		{"crashes", "1m", "/systemd", "exited during startup"},
	} {
		t.Run(c.version+c.systemd, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			_, ended := m.start("", c.systemd)
			m.want("old", "")
			m.install(c.version) // as another process of the machine does
			m.try(c.version, c.timeout)
			if c.systemd != "" {
				m.awaitEnd(ended)
				m.start("", c.systemd)
			}
			m.want("old", c.failure)
			m.want("old", "reinstall the package")
		})
	}
}

func TestAStopDuringATrialIsFinal(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	m := newMachine(t)
	process, ended := m.start("", "")
	m.want("old", "")
	m.try("unready", "5m")
	m.await("unready", true)
	if _, err := m.ask(http.MethodDelete, "", nil); err == nil {
		t.Error("a second upgrade has disturbed the trial")
	}
	testkit.Must(t, process.Signal(syscall.SIGTERM))
	m.awaitEnd(ended)
	m.start("", "")
	m.want("old", "was stopped")
}

func TestRefusals(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	m := newMachine(t)
	optedOut := newMachine(t)
	m.start("", "")
	optedOut.start("opt-out", "")
	good := build(t, "new")
	withoutDescribe := build(t, "v0.1.0")
	tooOld := build(t, "v0.3.0")
	distant := build(t, "distant")
	text := []byte("text")
	for _, c := range []struct {
		at            machine
		method, query string
		body          []byte
		want          string
	}{
		{optedOut, http.MethodPut, query(good), good, "--remote-upgrade=false"},
		{m, http.MethodPut, query(good), good[:1000], "SHA-256"},
		{m, http.MethodPut, "size=9999999999", text, "size must be"},
		{m, http.MethodPut, query(text), text, "exec format error"},
		{m, http.MethodPut, query(withoutDescribe), withoutDescribe, "unknown command"},
		{m, http.MethodPut, query(withoutDescribe), withoutDescribe, compat.DowngradeAdvice},
		{m, http.MethodPut, query(tooOld), tooOld, "the binary (v0.3.0) is older than v0.4.0: " + compat.DowngradeAdvice},
		{m, http.MethodPut, query(distant), distant, "other formats"},
		{m, http.MethodPost, query(distant) + "&timeout=1m", nil, "not staged"},
		{m, http.MethodPost, "timeout=1m", nil, "not staged"},
	} {
		c.at.await("old", false)
		if _, err := c.at.ask(c.method, c.query, c.body); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
		c.at.want("old", "")
	}
}

func TestAStagedBinaryRejectsAProcessThatIsTooOld(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	m := newMachine(t)
	m.install("v0.3.0")
	m.start("", "")
	m.await("v0.3.0", false)
	binary := build(t, "new")
	const want = "the running binary (v0.3.0) is older than v0.4.0: " + compat.Advice
	if _, err := m.ask(http.MethodPut, query(binary), binary); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	m.want("v0.3.0", "")
}
