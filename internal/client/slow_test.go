package client_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit"
)

// succeeds repeats a request, each time with the timeout, until it is answered.
func succeeds(t *testing.T, cl *client.Client, attempts int, timeout time.Duration) {
	t.Helper()
	var err error
	for range attempts {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err = cl.Fetch(ctx, "/")
		cancel()
		if err == nil {
			return
		}
	}
	t.Errorf("after %d attempts: %v", attempts, err)
}

func TestSlowHandshake(t *testing.T) {
	c := newCluster(t)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor != 2 {
			t.Errorf("the client speaks %s", r.Proto)
		}
	}))
	s.TLS = c.tls(t)
	s.EnableHTTP2 = true
	s.TLS.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
		<-time.After(1200 * time.Millisecond)
		return nil, nil
	}
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	s.StartTLS()
	t.Cleanup(s.Close)
	succeeds(t, c.client(t, s.URL), 6, time.Minute)
}

func TestShortDeadlineLeavesAFrozenServer(t *testing.T) {
	c := newCluster(t)
	good := c.serve(t, func(http.ResponseWriter, *http.Request) {})
	succeeds(t, c.client(t, frozen(t), good.URL), 50, 300*time.Millisecond)
}

// stalling is a listener whose connections stall together, as those of a busy server do.
type stalling struct {
	net.Listener
	stalled sync.RWMutex
}

// stall holds back all writes for d, or until the test ends.
func (s *stalling) stall(t *testing.T, d time.Duration) {
	s.stalled.Lock()
	go func() {
		defer s.stalled.Unlock()
		sleep.For(t.Context(), d)
	}()
}

func (s *stalling) Accept() (net.Conn, error) {
	conn, err := s.Listener.Accept()
	return stallingConn{conn, s}, err
}

type stallingConn struct {
	net.Conn
	server *stalling
}

func (c stallingConn) Write(p []byte) (int, error) {
	c.server.stalled.RLock()
	defer c.server.stalled.RUnlock()
	return c.Conn.Write(p)
}

func (c *cluster) serveStalling(t *testing.T, h http.HandlerFunc) (*httptest.Server, *stalling) {
	listener := &stalling{}
	server := c.serve(t, h, func(s *httptest.Server) {
		listener.Listener = s.Listener
		s.Listener = listener
	})
	return server, listener
}

func (c *cluster) patientClient(t *testing.T, patience time.Duration, urls ...string) *client.Client {
	t.Helper()
	config, err := c.user.ClientTLS()
	testkit.Must(t, err)
	cl, err := client.NewWithTimeout(urls, config, "test", patience)
	testkit.Must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func TestTheOnlyServerMayStallInAnAnswer(t *testing.T) {
	testkit.Slow(t)
	c := newCluster(t)
	stalled, goOn := context.WithCancel(t.Context())
	defer goOn()
	s, listener := c.serveStalling(t, func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush()
		<-stalled.Done()
		fmt.Fprint(w, "the rest")
	})
	body, err := c.patientClient(t, time.Minute, s.URL).Stream(t.Context(), client.Request{Method: http.MethodGet, Path: "/"})
	testkit.Must(t, err)
	defer body.Close()
	listener.stall(t, 3*time.Second)
	goOn()
	if got, err := io.ReadAll(body); err != nil || string(got) != "the rest" {
		t.Errorf("got %q, %v", got, err)
	}
}

// A patient client has a server that stalls, and a second server.
func TestPatienceWithSeveralServers(t *testing.T) {
	testkit.Slow(t)
	const (
		short = 3 * time.Second
		long  = time.Minute
	)
	for name, c := range map[string]struct {
		method           string
		connected, other bool // whether the stall begins after the handshake, and whether the second server runs
		stall, patience  time.Duration
		want             string
	}{
		"a write waits for its server":          {http.MethodPost, true, true, short, long, "first"},
		"a write gives up":                      {http.MethodPost, true, true, long, short, "i/o timeout"},
		"an unsent write takes another server":  {http.MethodPost, false, true, long, 2 * long, "second"},
		"an unsent write returns to its server": {http.MethodPost, false, false, short, long, "first"},
		"a read takes another server":           {http.MethodGet, true, true, long, 2 * long, "second"},
		"a read returns to its server":          {http.MethodGet, true, false, short, long, "first"},
		"a read gives up":                       {http.MethodGet, false, false, long, short, "no answer within"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := newCluster(t)
			first, listener := cluster.serveStalling(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "first") })
			second := dead(t)
			if c.other {
				second = cluster.serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "second") }).URL
			}
			cl := cluster.patientClient(t, c.patience, first.URL, second)
			if c.connected {
				cl.SetServers([]string{first.URL}) // on a busy machine, the second server could answer sooner
				succeeds(t, cl, 6, time.Minute)
				cl.SetServers([]string{first.URL, second})
			}
			listener.stall(t, c.stall)
			var answer []byte
			body, err := cl.Stream(t.Context(), client.Request{Method: c.method, Path: "/"})
			if err == nil {
				defer body.Close()
				answer, err = io.ReadAll(body)
			}
			if got := fmt.Sprint(string(answer), err); !strings.Contains(got, c.want) {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
