package agenttunnel

import (
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/holt-project/holt/internal/testkit"
)

// inVirtualTime first empties the sync.Pool of yamux's timers, because those of another bubble would crash the test.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	runtime.GC()
	runtime.GC()
	synctest.Test(t, test)
}

// connect gives the hub a tunnel from a node that echoes its streams, and returns the agent's end.
func connect(t *testing.T, hub *Hub, node string) *yamux.Session {
	serverEnd, agentEnd := net.Pipe()
	go hub.Serve(t.Context(), node, serverEnd)
	session, err := yamux.Server(agentEnd, sessionConfig())
	testkit.Must(t, err)
	t.Cleanup(func() { session.Close() })
	go func() {
		for stream, err := session.Accept(); err == nil; stream, err = session.Accept() {
			go func() { _, _ = io.Copy(stream, stream) }()
		}
	}()
	synctest.Wait()
	return session
}

func TestANodeStaysAliveThroughAQuickRestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var hub Hub
		session := connect(t, &hub, "home")
		time.Sleep(time.Minute)
		stream, err := hub.Dial("home")
		testkit.Must(t, err)
		_, err = io.WriteString(stream, "hello")
		testkit.Must(t, err)
		_, err = io.ReadFull(stream, make([]byte, len("hello")))
		testkit.Must(t, err)
		if _, err := hub.Dial("other"); !errors.Is(err, ErrNoTunnel) {
			t.Errorf("another node's dial gets %v", err)
		}

		session.Close()
		time.Sleep(aliveWithin / 2)
		if _, err := hub.Dial("home"); !errors.Is(err, ErrNoTunnel) || !hub.Alive("home") {
			t.Errorf("just after the agent has exited, a dial gets %v, and Alive is %t", err, hub.Alive("home"))
		}
		time.Sleep(aliveWithin)
		if nodes := hub.Nodes(); len(nodes) > 0 {
			t.Errorf("%q are still alive", nodes)
		}
	})
}

func TestClosingAStreamEndsAReadAsOnASocket(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var hub Hub
		connect(t, &hub, "home")
		stream, err := hub.Dial("home")
		testkit.Must(t, err)
		time.AfterFunc(time.Second, func() { stream.Close() })
		if _, err := stream.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
			t.Errorf("the read ends with %v", err)
		}
	})
}

func TestAnAgentCannotFillTheServer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var hub Hub
		oldest := connect(t, &hub, "home")
		var newest *yamux.Session
		for range maxTunnels {
			newest = connect(t, &hub, "home")
		}
		if !oldest.IsClosed() || newest.IsClosed() {
			t.Errorf("with one tunnel too many, the oldest is closed: %t, and the newest: %t", oldest.IsClosed(), newest.IsClosed())
		}
		_, _ = newest.Open() // the tunnel may close before this returns
		synctest.Wait()
		if !newest.IsClosed() {
			t.Error("the tunnel has survived a stream from the agent")
		}
	})
}

func TestAnHTTPServerEndsWithASilentTunnel(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		serverEnd, agentEnd := net.Pipe()
		defer serverEnd.Close()
		session, err := yamux.Server(watch(agentEnd), sessionConfig())
		testkit.Must(t, err)
		server := &http.Server{ErrorLog: log.New(io.Discard, "", 0)}
		defer server.Close()
		ended := make(chan error, 1)
		go func() { ended <- server.Serve(streams{session}) }()
		select {
		case <-ended:
		case <-time.After(2 * maxSilence):
			t.Error("the server still uses the tunnel, so the agent opens no new one")
		}
	})
}
