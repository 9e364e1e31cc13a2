package siteprocess

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/cgroup"
	"github.com/holt-project/holt/agent/sites/httpproxy"
	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/testkit"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "sites" {
		if err := Main(context.Background(), os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// texts collects what is written to it.
type texts struct {
	mu  sync.Mutex
	all strings.Builder
}

func (w *texts) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.all.Write(p)
}

func (w *texts) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.all.String()
}

func (w *texts) await(t *testing.T, part string) {
	t.Helper()
	testkit.Await(t, "a line has "+part, func() bool { return strings.Contains(w.String(), part) })
}

// fixture runs a Supervisor with one listener on loopback.
type fixture struct {
	*Supervisor
	t                 *testing.T
	address, cgroup   string
	events, accessLog texts
	silence           *fakeSilence
	stop              func()
}

// newFixture starts real processes, unless launch is set.
func newFixture(t *testing.T, launch Launch) *fixture {
	f := &fixture{t: t, cgroup: fmt.Sprintf("/holt-test-sites-%d", os.Getpid()), silence: newFakeSilence()}
	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	if launch == nil {
		testkit.RequireRoot(t)
		launch = (&Launcher{Command: []string{"holt", "sites"}, Node: "n1", Cgroup: f.cgroup, MemoryLimit: 64 << 20, Log: log}).Launch
	}
	f.Supervisor = New(Config{Launch: launch, Permits: func(netip.AddrPort) bool { return true }, Changed: func() {},
		DialExternal: func(ctx context.Context, _, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		},
		Silence: f.silence, AccessLog: &f.accessLog, Log: log,
		Warn: func(_, message string) { fmt.Fprintln(&f.events, message) }})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	f.address = l.Addr().String()
	testkit.Must(t, f.Listen(80, l))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	f.stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(f.stop)
	return f
}

func tableOf(rule *routing.Rule, ports ...uint16) *routing.Table {
	table := new(routing.Table)
	for _, port := range append(ports, 80) {
		hosts := []routing.Host{{Rules: []*routing.Rule{rule}}}
		table.Listeners = append(table.Listeners, routing.Listener{Port: port, Protocol: routing.HTTP, Hosts: hosts})
	}
	return table
}

// serve returns the child's process ID.
func (f *fixture) serve(state State) int {
	f.Set(state)
	testkit.Await(f.t, "the child has the table", func() bool { return f.Flush(f.t.Context()) })
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.pid
}

// request sends a request, and returns a function that checks the answer's status.
func (f *fixture) request(address string) (want func(status int)) {
	f.t.Helper()
	conn, err := net.Dial("tcp", address)
	testkit.Must(f.t, err)
	_, err = io.WriteString(conn, "GET / HTTP/1.0\r\nHost: h\r\n\r\n")
	testkit.Must(f.t, errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute))))
	return func(status int) {
		f.t.Helper()
		defer conn.Close()
		if answer, err := io.ReadAll(conn); !strings.Contains(string(answer), fmt.Sprintf(" %d ", status)) {
			f.t.Errorf("got %q, %v, want the status %d", answer, err, status)
		}
	}
}

func TestTheChildHasOnlyWhatItNeeds(t *testing.T) {
	testkit.WithoutRace(t)
	backend := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusAccepted)
	}))
	defer backend.Close()
	roots := filepath.Join(t.TempDir(), "roots")
	zone := filepath.Join(t.TempDir(), "zone")
	testkit.Must(t, os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: backend.Certificate().Raw}), 0o600))
	// tzfile(5): the header counts one type and four letters. The type is an hour east of UTC.
	tzif := "TZif" + strings.Repeat("\x00", 35) + "\x01\x00\x00\x00\x04\x00\x00\x0e\x10\x00\x00ONE\x00"
	testkit.Must(t, os.WriteFile(zone, []byte(tzif), 0o600))
	t.Setenv("SSL_CERT_FILE", roots)
	t.Setenv("TZ", zone)
	t.Setenv("HOLT_TOKEN", "planted")
	inherited, err := unix.Open(roots, unix.O_RDONLY, 0)
	testkit.Must(t, err)
	defer unix.Close(inherited)

	f := newFixture(t, nil)
	key := routing.EndpointsKey{Service: "secure"}
	f.SetEndpoints(key, []netip.AddrPort{netip.MustParseAddrPort(backend.Listener.Addr().String())})
	pid := f.serve(State{Settings: httpproxy.Settings{AccessLogFormat: "common"}, Table: tableOf(&routing.Rule{
		ExternalAuth: &routing.ExternalAuth{URL: routing.Template(backend.URL)},
		Backends:     []routing.Backend{{Endpoints: key, Weight: 1, TLS: &routing.BackendTLS{ServerName: "127.0.0.1"}}}})})
	f.request(f.address)(http.StatusAccepted)
	f.accessLog.await(t, " +0100] ")

	dir := fmt.Sprint("/proc/", pid)
	for file, want := range map[string]string{"status": "\nSeccomp:\t2\n", "environ": "GOMEMLIMIT=50331648\x00", "comm": "holt-sites",
		"cgroup": f.cgroup + "\n", "oom_score_adj": "0\n"} {
		text, err := os.ReadFile(dir + "/" + file)
		if !strings.Contains(string(text), want) || strings.Contains(string(text), "planted") {
			t.Errorf("%s has %q, %v", file, text, err)
		}
	}
	fds, _ := filepath.Glob(dir + "/fd/*")
	if slices.ContainsFunc(fds, func(fd string) bool {
		target, _ := os.Readlink(fd)
		return target == roots
	}) {
		t.Error("the child has a file that the agent has inherited")
	}
	f.stop()
	group, err := cgroup.Open(f.cgroup)
	testkit.Must(t, err)
	if _, err := group.Usage(); !errors.Is(err, os.ErrNotExist) || unix.Kill(pid, 0) == nil || f.events.String() != "" {
		t.Errorf("the cgroup or the process is left (%v), or there are Events: %s", err, &f.events)
	}
}

func TestClientsWaitForTheNextChild(t *testing.T) {
	testkit.WithoutRace(t)
	intercepted, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer intercepted.Close()
	f := newFixture(t, nil)
	port := netip.MustParseAddrPort(intercepted.Addr().String()).Port()
	pid := f.serve(State{Table: tableOf(&routing.Rule{Status: http.StatusTeapot}, port)})
	testkit.Must(t, unix.Kill(pid, unix.SIGSTOP))
	var info unix.Siginfo
	testkit.Must(t, unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WNOWAIT, nil))

	var answers []func(int)
	for range 20 {
		answers = append(answers, f.request(f.address), f.request(intercepted.Addr().String()))
		conn, err := intercepted.Accept()
		testkit.Must(t, err)
		f.ServeConn(conn)
	}
	testkit.Must(t, unix.Kill(pid, unix.SIGKILL))
	for _, want := range answers {
		want(http.StatusTeapot)
	}
	f.events.await(t, "signal: killed")
}

func TestTheMemoryLimitEndsOnlyTheChild(t *testing.T) {
	testkit.WithoutRace(t)
	f := newFixture(t, nil)
	rule := &routing.Rule{Status: http.StatusTeapot}
	f.serve(State{Table: tableOf(rule)})
	f.Set(State{Table: tableOf(rule), Users: map[string][]byte{"large": make([]byte, 64<<20)}})
	f.events.await(t, "it ran out of memory, with a limit of 64 MiB")
	want := f.request(f.address)
	f.Set(State{Table: tableOf(rule)})
	want(http.StatusTeapot)
}
