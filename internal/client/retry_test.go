package client_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/testkit"
)

// The only address resets the connection during the first request, as the next holder of a virtual IP does.
func TestTheVirtualIPMovesDuringARequest(t *testing.T) {
	for name, c := range map[string]struct {
		request   client.Request
		inBody    bool
		wantCalls int32
		wantError string
	}{
		"a read":              {client.Request{Method: http.MethodGet}, false, 2, "<nil>"},
		"the body of a read":  {client.Request{Method: http.MethodGet}, true, 2, "<nil>"},
		"an idempotent write": {client.Request{Method: http.MethodPatch, Idempotent: true}, false, 2, "<nil>"},
		"another write":       {client.Request{Method: http.MethodPost}, false, 1, "may have made the change"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := newCluster(t)
			var calls atomic.Int32
			var conn atomic.Pointer[net.Conn]
			remember := func(s *httptest.Server) {
				s.Config.ConnState = func(c net.Conn, state http.ConnState) {
					if state == http.StateNew {
						conn.Store(&c)
					}
				}
			}
			server := cluster.serve(t, func(w http.ResponseWriter, _ *http.Request) {
				if calls.Add(1) > 1 {
					fmt.Fprint(w, "{}")
					return
				}
				if c.inBody {
					fmt.Fprint(w, "{")
					w.(http.Flusher).Flush()
				}
				(*conn.Load()).Close()
			}, remember)

			c.request.Path = "/"
			err := cluster.patientClient(t, time.Minute, server.URL).Do(t.Context(), c.request, &struct{}{})
			if calls.Load() != c.wantCalls || !strings.Contains(fmt.Sprint(err), c.wantError) {
				t.Errorf("got %v after %d calls, want %s after %d", err, calls.Load(), c.wantError, c.wantCalls)
			}
		})
	}
}

func TestAStoppedClusterIsReportedAtOnce(t *testing.T) {
	_, err := newCluster(t).patientClient(t, time.Hour, dead(t), dead(t)).Fetch(t.Context(), "/")
	if !strings.Contains(fmt.Sprint(err), "refused") {
		t.Errorf("got %v, want a refused connection", err)
	}
}

func TestAServerThatExplainsAnOutageEndsTheRounds(t *testing.T) {
	cluster := newCluster(t)
	var calls atomic.Int32
	survivor := cluster.serve(t, func(w http.ResponseWriter, _ *http.Request) {
		calls.Add(1)
		status(w, http.StatusServiceUnavailable, "ServiceUnavailable")
	})
	_, err := cluster.patientClient(t, 30*time.Second, survivor.URL, dead(t)).Fetch(t.Context(), "/")
	if !apierrors.IsServiceUnavailable(err) || calls.Load() != 1 {
		t.Errorf("got %v after %d calls, want the first answer", err, calls.Load())
	}
}

// The second server is down, so the client has to outlast the stall.
func TestOneOfSeveralServersStallsInAnAnswer(t *testing.T) {
	testkit.Slow(t)
	for name, read := range map[string]func(*testing.T, *client.Client) ([]byte, error){
		"Fetch": func(t *testing.T, c *client.Client) ([]byte, error) { return c.Fetch(t.Context(), "/") },
		"Stream": func(t *testing.T, c *client.Client) ([]byte, error) {
			body, err := c.Stream(t.Context(), client.Request{Method: http.MethodGet, Path: "/"})
			if err != nil {
				return nil, err
			}
			defer body.Close()
			return io.ReadAll(body)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := newCluster(t)
			var listener atomic.Pointer[stalling]
			var stalled atomic.Bool
			server, l := cluster.serveStalling(t, func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprint(w, "first half")
				w.(http.Flusher).Flush()
				if !stalled.Swap(true) {
					listener.Load().stall(t, 4*time.Second)
				}
				fmt.Fprint(w, ", second half")
			})
			listener.Store(l)
			got, err := read(t, cluster.patientClient(t, time.Minute, server.URL, dead(t)))
			if err != nil || string(got) != "first half, second half" {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}

// mutingListener drops all that its first connection writes once muted is set, as if that server had lost power.
type mutingListener struct {
	net.Listener
	accepted int
	muted    *atomic.Bool
}

func (l *mutingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	l.accepted++
	if err != nil || l.accepted > 1 {
		return conn, err
	}
	return mutedConn{conn, l.muted}, nil
}

type mutedConn struct {
	net.Conn
	muted *atomic.Bool
}

func (c mutedConn) Write(p []byte) (int, error) {
	if c.muted.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// The kernel's retransmissions are seconds apart, so the next holder of a virtual IP may not reset the old connection in time.
func TestAReadReconnectsAfterItsConnectionHasUsedUpThePatience(t *testing.T) {
	testkit.Slow(t)
	cluster := newCluster(t)
	var muted atomic.Bool
	server := cluster.serve(t, func(w http.ResponseWriter, _ *http.Request) {
		muted.Store(true)
		fmt.Fprint(w, "the answer")
	}, func(s *httptest.Server) { s.Listener = &mutingListener{Listener: s.Listener, muted: &muted} })

	answer, err := cluster.patientClient(t, time.Second, server.URL).Fetch(t.Context(), "/")
	if string(answer) != "the answer" {
		t.Errorf("got %q and %v", answer, err)
	}
}
