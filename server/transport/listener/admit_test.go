package listener

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"github.com/holt-project/holt/internal/connlimit"
	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

const (
	testAnonymous = 8
	testTimeout   = time.Minute
)

// testPort is a port with an HTTPServer. The certificate of the user "revoked" is rejected, and the user "server" forwards.
// Every request with an Authorization header counts as authenticated.
type testPort struct {
	t       *testing.T
	ca      *pki.Authority
	port    *Listener
	web     *HTTPServer
	address string
}

func newTestPort(t *testing.T, handler http.HandlerFunc) testPort {
	ca, err := pki.NewAuthority(time.Now().AddDate(-3, 0, 0))
	testkit.Must(t, err)
	p := testPort{t: t, ca: ca}
	config, err := p.identity("server", time.Now()).ServerTLS()
	testkit.Must(t, err)
	config.NextProtos = Protocols
	// The handshake accepts the expired certificate, so that the test reaches the HTTPServer's own check.
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName != "expired" {
			return nil, nil
		}
		past := config.Clone()
		past.Time = func() time.Time { return time.Now().AddDate(-2, 0, 1) }
		return past, nil
	}
	log := slog.New(slog.DiscardHandler)
	anyone := func(tls.ConnectionState) bool { return true }
	p.port, err = open("127.0.0.1:0", config, nil, anyone, connlimit.Limits{Anonymous: testAnonymous, Identified: 100}, log)
	testkit.Must(t, err)
	p.address = p.port.API().Addr().String()
	p.web = NewHTTPServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			connlimit.Identify(r.Context(), "token")
		}
		handler(w, r)
	}), log)
	p.web.Accepts = func(state tls.ConnectionState) (Client, bool) {
		name := state.VerifiedChains[0][0].Subject.CommonName
		return Client{Owner: name, Forwards: name == "server"}, name != "revoked"
	}
	served := make(chan error, 1)
	go func() { served <- p.web.Serve(p.port.API()) }()
	t.Cleanup(func() {
		p.web.Shutdown()
		if err := <-served; !errors.Is(err, http.ErrServerClosed) {
			t.Errorf("Serve returned %v", err)
		}
		testkit.Must(t, p.port.Close())
	})
	return p
}

func (p testPort) identity(user string, issued time.Time) pki.Identity {
	pair, err := p.ca.Issue(pki.Subject{User: user, IPs: []net.IP{net.IPv4(127, 0, 0, 1)}}, issued)
	testkit.Must(p.t, err)
	return pki.Identity{Pair: pair, AuthorityPEM: p.ca.CertPEM}
}

// clientTLS has a certificate for the user, unless that is "token".
func (p testPort) clientTLS(user string) *tls.Config {
	issued := time.Now()
	if user == "expired" {
		issued = issued.AddDate(-2, 0, 0)
	}
	config, err := p.identity(user, issued).PeerTLS()
	testkit.Must(p.t, err)
	config.ServerName = user
	config.InsecureSkipVerify = true // the name only tells the server who is calling
	if user == "token" {
		config.Certificates = nil
	}
	return config
}

// get sends a request on a new connection.
func (p testPort) get(user string, useHTTP2 bool) *http.Response {
	transport := &http.Transport{TLSClientConfig: p.clientTLS(user), ForceAttemptHTTP2: useHTTP2}
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+p.address, nil)
	testkit.Must(p.t, err)
	if user == "token" {
		r.Header.Set("Authorization", "Bearer x")
	}
	p.t.Cleanup(transport.CloseIdleConnections)
	p.t.Cleanup(cancel)
	response, err := transport.RoundTrip(r)
	testkit.Must(p.t, err)
	return response
}

func (p testPort) dial(user, protocol string) *tls.Conn {
	config := p.clientTLS(user)
	config.NextProtos = []string{protocol}
	conn, err := tls.Dial("tcp", p.address, config)
	testkit.Must(p.t, err)
	p.t.Cleanup(func() { _ = conn.Close() })
	testkit.Must(p.t, conn.SetDeadline(time.Now().Add(testTimeout)))
	return conn
}

func TestOnlyAValidCertificateGetsOurHTTP2(t *testing.T) {
	p := newTestPort(t, func(w http.ResponseWriter, r *http.Request) {
		inner := w.(interface{ Unwrap() http.ResponseWriter }).Unwrap() // package stall wraps every writer
		writerPackage, _, _ := strings.Cut(fmt.Sprintf("%T", inner), ".")
		fmt.Fprintln(w, r.Proto, writerPackage, len(r.TLS.VerifiedChains))
	})
	for _, c := range []struct {
		user     string
		useHTTP2 bool
		want     string
	}{
		{"alice", true, "HTTP/2.0 *httpserver 1\n"},
		{"server", true, "HTTP/2.0 *httpserver 1\n"},
		{"token", true, "HTTP/2.0 *http 0\n"},
		{"revoked", true, "HTTP/2.0 *http 1\n"},
		{"expired", true, "HTTP/2.0 *http 1\n"},
		{"alice", false, "HTTP/1.1 *http 1\n"},
		{"token", false, "HTTP/1.1 *http 0\n"},
	} {
		got, err := io.ReadAll(p.get(c.user, c.useHTTP2).Body)
		if string(got) != c.want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", c.user, got, err, c.want)
		}
	}
}

func TestEachServerAnnouncesItsLimitsAndAnswersPings(t *testing.T) {
	p := newTestPort(t, nil)
	for user, wantWindow := range map[string]uint32{"token": maxUnreadPerConnection, "alice": maxUnreadPerConnection, "server": 16 << 20} {
		conn := p.dial(user, "h2")
		_, err := io.WriteString(conn, http2.ClientPreface)
		testkit.Must(t, err)
		framer := http2.NewFramer(conn, conn)
		testkit.Must(t, framer.WriteSettings())
		testkit.Must(t, framer.WritePing(false, [8]byte{}))
		var streams, headers, window uint32
		for ponged := false; !ponged || window == 0; {
			frame, err := framer.ReadFrame()
			testkit.Must(t, err)
			switch frame := frame.(type) {
			case *http2.SettingsFrame:
				if !frame.IsAck() {
					streams, _ = frame.Value(http2.SettingMaxConcurrentStreams)
					headers, _ = frame.Value(http2.SettingMaxHeaderListSize)
				}
			case *http2.WindowUpdateFrame:
				window = 65535 + frame.Increment
			case *http2.PingFrame:
				ponged = true
			}
		}
		if streams != maxStreams || headers>>10 != maxHeaderBytes>>10 || window != wantWindow {
			t.Errorf("%s: %d streams, %d bytes of headers, and a window of %d", user, streams, headers, window)
		}
	}
}

// watch stays open until the server cancels it.
func watch(w http.ResponseWriter, r *http.Request) {
	w.(http.Flusher).Flush()
	<-r.Context().Done()
	io.WriteString(w, "the end")
}

func wantCleanEnds(t *testing.T, p testPort, watches []*http.Response) {
	t.Helper()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(p.web.Shutdown)
	for i, response := range watches {
		if body, err := io.ReadAll(response.Body); string(body) != "the end" || err != nil {
			t.Errorf("watch %d: got %q, %v", i, body, err)
		}
	}
}

func (p testPort) watchAsEveryone() []*http.Response {
	return []*http.Response{p.get("alice", true), p.get("alice", false), p.get("server", true), p.get("token", true), p.get("token", false)}
}

func TestShutdownFinishesTheWatchesOfAllServers(t *testing.T) {
	p := newTestPort(t, watch)
	wantCleanEnds(t, p, p.watchAsEveryone())
}

// All clients have the same address, as a node and its pods do.
func TestAnonymousConnectionsLockNobodyOut(t *testing.T) {
	p := newTestPort(t, watch)
	watches := p.watchAsEveryone()
	raft := p.dial("server", Protocol)
	accepted, err := p.port.Streams().Accept()
	testkit.Must(t, err)
	defer accepted.Close()

	var silent []net.Conn
	for range 3 * testAnonymous {
		conn, err := net.Dial("tcp", p.address)
		testkit.Must(t, err)
		defer conn.Close()
		silent = append(silent, conn)
	}
	for _, conn := range silent[:2*testAnonymous] {
		testkit.Must(t, conn.SetReadDeadline(time.Now().Add(handshakeTimeout/2)))
		if _, err := conn.Read(make([]byte, 1)); err != io.EOF {
			t.Fatalf("a connection over the limit: got %v, want EOF", err)
		}
	}

	watches = append(watches, p.watchAsEveryone()...)
	_, err = accepted.Write([]byte{1})
	testkit.Must(t, err)
	_, err = raft.Read(make([]byte, 1))
	testkit.Must(t, err)
	wantCleanEnds(t, p, watches)
}

func TestNetHTTPReleasesAHandlerWhoseClientStopsReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, err := pki.NewAuthority(time.Now())
		testkit.Must(t, err)
		p := testPort{t: t, ca: ca}
		serverConfig, err := p.identity("server", time.Now()).ServerTLS()
		testkit.Must(t, err)
		serverConfig.NextProtos = Protocols
		clientConfig := p.clientTLS("token")
		clientConfig.NextProtos = []string{"h2"}

		failed := make(chan error, 1)
		web := NewHTTPServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, err := w.Write(make([]byte, 1<<20))
			failed <- err
		}), slog.New(slog.DiscardHandler))
		conns := newQueue(&net.TCPAddr{})
		go web.Serve(conns)
		defer web.Shutdown()
		near, far := net.Pipe()
		defer near.Close()
		go conns.put(tls.Server(far, serverConfig))

		// The client reads until the response begins, and then stops.
		client := tls.Client(near, clientConfig)
		testkit.Must(t, client.Handshake())
		framer := http2.NewFramer(client, client)
		go func() {
			io.WriteString(client, http2.ClientPreface)
			framer.WriteSettings()
			const getRoot = "\x82\x87\x84" // GET, https and / from HPACK's static table
			framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte(getRoot), EndHeaders: true, EndStream: true})
		}()
		for began := false; !began; {
			frame, err := framer.ReadFrame()
			testkit.Must(t, err)
			began = frame.Header().Type == http2.FrameHeaders
		}
		select {
		case err := <-failed:
			if err == nil {
				t.Error("the write succeeded")
			}
		case <-time.After(httpserver.StallTimeout + 10*time.Second):
			t.Error("the write is still waiting")
		}
	})
}
