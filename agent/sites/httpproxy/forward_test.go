package httpproxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/sites/routing"
)

// unsized hides the length of a body.
func unsized(text string) io.Reader { return io.MultiReader(strings.NewReader(text)) }

func TestBodies(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, web []routing.Backend) {
		s.pods("web", echo(""))
		peer := s.get("http://a.test").want(200).header.Get("Peer")
		s.send("HEAD /", nil).want(200, "Peer: "+peer)
		large := strings.Repeat("~", 40000)
		s.get("/", "Large: "+large).want(200, "Got-Large: "+large)
		for _, size := range []int{0, 1, maxReplay, maxReplay + 1, 3 << 20} {
			data := make([]byte, size)
			rand.Read(data)
			for _, body := range []io.Reader{bytes.NewReader(data), unsized(string(data))} {
				equal(t, fmt.Sprint(size, " bytes come back"), s.send("POST /", body, "Expect: 100-continue").want(200).body == string(data), true)
			}
		}
		s.route(&routing.Rule{Backends: web, MaxBodyBytes: 4})
		s.send("POST /", unsized("four")).want(200)
		s.send("POST /", unsized("seven")).want(413)
		s.send("POST /", strings.NewReader("seven")).want(413)
	})
}

func TestBufferedBodiesHaveALength(t *testing.T) {
	const room = 1 << 20
	for _, h2 := range []bool{false, true} {
		s := newSite(t, Config{})
		s.useClient(h2, &tls.Config{InsecureSkipVerify: true})
		s.route(&routing.Rule{Backends: to("web"), BufferBodyBytes: room, MaxBodyBytes: 3 * room})
		pod := s.pods("web", echo(""))[0]
		post := func(size int, length string) {
			t.Helper()
			data := strings.Repeat(rand.Text(), 1+size/16)[:size]
			s.endpoints("web", refusingAddr(t), pod)
			equal(t, "the body comes back", s.send("POST /", unsized(data)).want(200, "Got-Content-Length: "+length).body == data, true)
			eventually(t, "the room is free", func() bool { return s.proxy.clients.buffered.Load() == 0 })
		}
		for _, size := range []int{1, maxReplay, maxReplay + 1, room} {
			post(size, fmt.Sprint(size))
		}
		post(2*room, "")
		s.route(&routing.Rule{Backends: to("web"), BufferBodyBytes: room, MaxBodyBytes: room / 2})
		s.send("POST /", unsized(strings.Repeat("x", room/2+1))).want(413)
	}
}

func TestBodiesStreamWhileTheNodeHasNoRoom(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web"), BufferBodyBytes: 1 << 20})
	s.pods("web", echo(""))
	s.proxy.clients.buffered.Store(maxBuffered)
	s.send("POST /", unsized("short")).want(200, "Got-Content-Length: 5")
	data := strings.Repeat("x", 3*maxReplay)
	equal(t, "the body comes back", s.send("POST /", unsized(data)).want(200, "Got-Content-Length").body == data, true)
}

// Each message must cross the proxy before the next one is sent, as in gRPC and server-sent events.
func TestStreamsInBothDirections(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, _ []routing.Backend) {
		s.pods("web", func(w http.ResponseWriter, r *http.Request) {
			control := http.NewResponseController(w)
			control.EnableFullDuplex()
			for lines := bufio.NewScanner(r.Body); control.Flush() == nil && lines.Scan(); {
				fmt.Fprintln(w, lines.Text())
			}
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
		})
		body, messages := io.Pipe()
		answer := must(s.open("POST /", body, "Content-Type: application/grpc"))
		for _, message := range []string{"one\n", "two\n"} {
			io.WriteString(messages, message)
			equal(t, "message", must(bufio.NewReader(answer.Body).ReadString('\n')), message)
		}
		messages.Close()
		s.read("the rest", answer, nil).want(200, "Grpc-Status: 0")
		if answer.ProtoMajor == 2 {
			s.send("POST https://b.test", nil, "Content-Type: application/grpc").want(200, "Grpc-Status: 12")
		}
	})
}

func TestEitherSideSeesTheOtherLeave(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, _ []routing.Backend) {
		t.Parallel()
		var left atomic.Int32
		s.pods("web", func(w http.ResponseWriter, r *http.Request) {
			http.NewResponseController(w).EnableFullDuplex()
			http.NewResponseController(w).Flush()
			if r.URL.Path == "/crash" {
				panic(http.ErrAbortHandler)
			}
			io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
			left.Add(1)
		})
		must(s.open("GET /", nil)).Body.Close()
		body, messages := io.Pipe()
		defer messages.Close()
		must(s.open("POST /", body)).Body.Close()
		eventually(t, "both requests end", func() bool { return left.Load() == 2 && s.proxy.clients.inFlight.Load() == 0 })
		if got := s.get("/crash"); got.status != 502 {
			got.want(failed)
		}
	})
}

func TestTimeouts(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, web []routing.Backend) {
		s.pods("web", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		const short = 20 * time.Millisecond
		for _, timeouts := range []routing.Timeouts{{Request: short}, {BackendRequest: short}, {Read: short}} {
			s.route(&routing.Rule{Backends: web, Timeouts: timeouts})
			s.get("/").want(504)
		}
	})
}

func TestRetriesAndMirrors(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, web []routing.Backend) {
		var failures, copies atomic.Int32
		s.pods("web", func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			if failures.Add(-1) >= 0 {
				w.WriteHeader(http.StatusTeapot)
			}
			w.Write(body)
		})
		s.pods("copy", func(_ http.ResponseWriter, r *http.Request) {
			equal(t, "the copy", string(must(io.ReadAll(r.Body))), "body")
			copies.Add(1)
			<-r.Context().Done()
		})
		s.route(&routing.Rule{Backends: web, Retry: &routing.Retry{Attempts: 2, Codes: []int{418}},
			Filters: routing.Filters{Mirrors: []routing.Mirror{{Backend: to("copy")[0], Fraction: 1}, {Backend: web[0]}}}})
		failures.Store(2)
		equal(t, "body", s.send("POST /", unsized("body")).want(200).body, "body")
		failures.Store(3)
		s.send("POST /", strings.NewReader("body")).want(418)
		failures.Store(1)
		s.send("POST /", bytes.NewReader(make([]byte, maxReplay+1))).want(418)
		eventually(t, "the copies arrive", func() bool { return copies.Load() == 2 })
	})
}

// refusingAddr holds a port on which nothing listens.
func refusingAddr(t *testing.T) netip.AddrPort {
	fd := must(unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0))
	loopback := [4]byte{127, 0, 0, 1}
	t.Cleanup(func() { unix.Close(fd) })
	equal(t, "bind", unix.Bind(fd, &unix.SockaddrInet4{Addr: loopback}), nil)
	return netip.AddrPortFrom(netip.AddrFrom4(loopback), uint16(must(unix.Getsockname(fd)).(*unix.SockaddrInet4).Port))
}

func TestRefusingEndpointsArePassedOver(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, _ []routing.Backend) {
		s.endpoints("web", refusingAddr(t))
		s.get("/").want(502)
		s.endpoints("web", refusingAddr(t), refusingAddr(t), s.pods("web", echo(""))[0])
		for range 3 {
			s.send("POST /", bytes.NewReader(make([]byte, 2*maxReplay))).want(200)
		}
	})
}

// hookedConn calls a function before each write.
type hookedConn struct {
	*net.TCPConn
	beforeWrite func()
}

func (c hookedConn) Write(p []byte) (int, error) {
	c.beforeWrite()
	return c.TCPConn.Write(p)
}

func TestBackendClosesAsAPostIsSent(t *testing.T) {
	idle := make(chan net.Conn, 2)
	s := newSite(t, Config{Dial: func(_ context.Context, network, address string) (net.Conn, error) {
		conn := must(net.Dial(network, address)).(*net.TCPConn)
		return hookedConn{conn, func() {
			if len(idle) > 0 {
				(<-idle).Close()
				conn.SetReadDeadline(time.Time{})
				io.Copy(io.Discard, conn)
			}
		}}, nil
	}})
	s.route(&routing.Rule{Backends: to("web")})
	s.pods("web", func(w http.ResponseWriter, _ *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		idle <- conn
		io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\nx")
	})
	s.send("POST /", nil).want(200)
	s.send("POST /", nil).want(200)
}

// The backend is busy when its idle timeout ends, so it closes the connection with the next request unread.
func TestPostsAvoidTheBackendsIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int32
		s := &site{t: t, proxy: must(New(Config{Dial: func(context.Context, string, string) (net.Conn, error) {
			dials.Add(1)
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				reader := bufio.NewReader(far)
				for idle := time.Now(); ; idle = time.Now() {
					if _, err := http.ReadRequest(reader); err != nil || time.Since(idle) >= time.Second {
						return
					}
					io.WriteString(far, "HTTP/1.1 204 No Content\r\n\r\n")
				}
			}()
			return near, nil
		}}))}
		defer s.proxy.Drain(t.Context())
		s.route(&routing.Rule{Backends: to("web")})
		s.endpoints("web", netip.MustParseAddrPort("127.0.0.1:1"))
		client, server := net.Pipe()
		defer client.Close()
		s.proxy.ServeConn(server, netip.MustParseAddrPort("127.0.0.1:80"))
		for _, pause := range []time.Duration{0, 100 * time.Millisecond, time.Second, 5 * time.Second} {
			time.Sleep(pause)
			io.WriteString(client, "POST / HTTP/1.1\r\nHost: a.test\r\n\r\n")
			s.read(pause.String(), must(http.ReadResponse(bufio.NewReader(client), nil)), nil).want(204)
		}
		equal(t, "connections", dials.Load(), 3)
	})
}

func TestDeliveredPostIsNotRepeated(t *testing.T) {
	for _, linger := range []int{-1, 0} { // a FIN, a reset
		s := newSite(t, Config{})
		s.route(&routing.Rule{Backends: to("web")})
		var count atomic.Int32
		s.pods("web", func(w http.ResponseWriter, _ *http.Request) {
			if count.Add(1)%2 == 0 {
				conn, _, _ := http.NewResponseController(w).Hijack()
				conn.(*net.TCPConn).SetLinger(linger)
				conn.Close()
			}
		})
		s.get("/").want(200)
		s.get("/").want(200)
		s.send("POST /", nil).want(502)
		equal(t, "requests", count.Load(), 4)
	}
}

func TestOddAnswers(t *testing.T) {
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web")})
	const ok = "HTTP/1.1 200 OK\r\n"
	for _, c := range []struct {
		answer string
		status int
	}{
		{"HTTP/1.0 200 OK\r\n\r\nuntil the end", 200},
		{"HTTP/1.1 103 Early Hints\r\n\r\n" + ok + "\r\n", 200},
		{strings.Repeat("HTTP/1.1 102 Processing\r\n\r\n", 100) + ok + "\r\n", 200},
		{strings.Repeat("HTTP/1.1 102 Processing\r\n\r\n", 3000) + ok + "\r\n", 502},
		{"HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\n\r\n", 304},
		{ok + "Content-Length: 0\r\n\r\nHTTP/1.1 418 Extra\r\n\r\n", 200},
		{ok + "Content-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 200},
		{ok + "Content-Length: 9\r\n\r\nshort", failed},
		{ok + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nxx", 502},
		{ok + strings.Repeat("A: b\r\n", 20000) + "\r\n", 502},
		{"HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\n\r\n", 502},
		{"HTTP/1.1 007 x\r\n\r\n", 502},
		{"SSH-2.0\r\n", 502},
	} {
		s.pods("web", verbatim(c.answer))
		s.get("/").want(c.status)
		s.get("/").want(c.status)
	}
	s.endpoints("web", netip.MustParseAddrPort(s.addrs["80"]))
	s.get("/", hopsHeader+": -100").want(508)
}

func echoTunnel(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") == "" {
		return
	}
	conn, buffered, _ := http.NewResponseController(w).Hijack()
	defer conn.Close()
	io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\nhello ")
	io.Copy(conn, buffered)
}

const upgradeRequest = "GET / HTTP/1.1\r\nHost: a.test\r\nConnection: keep-alive, Upgrade\r\nUpgrade: "

func TestWebSockets(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echoTunnel)
	s.route(&routing.Rule{Backends: to("web"), Timeouts: routing.Timeouts{Request: patience, BackendRequest: patience}})
	s.raw(upgradeRequest + "h2c\r\n\r\n").want(200)
	s.raw(upgradeRequest + "other\r\n\r\n").want(502)
	conn := s.dial("80")
	io.WriteString(conn, upgradeRequest+"websocket\r\n\r\nearly ")
	reader := bufio.NewReader(conn)
	s.read("upgrade", must(http.ReadResponse(reader, nil)), nil).want(101, "Upgrade: websocket")
	s.listen()
	s.endpoints("web")
	io.WriteString(conn, "late")
	httpserver.CloseWrite(conn)
	equal(t, "the tunnel's bytes", string(must(io.ReadAll(reader))), "hello early late")
}

// Docker's exec sends such a request.
func TestUpgradeWithABody(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("web", echoTunnel)
	s.route(&routing.Rule{Backends: to("web")})
	conn := s.dial("80")
	io.WriteString(conn, upgradeRequest+"websocket\r\nContent-Length: 5\r\n\r\nbody ")
	reader := bufio.NewReader(conn)
	s.read("upgrade", must(http.ReadResponse(reader, nil)), nil).want(101)
	io.WriteString(conn, "late")
	httpserver.CloseWrite(conn)
	equal(t, "the tunnel's bytes", string(must(io.ReadAll(reader))), "hello body late")
}

func TestConnectionLimit(t *testing.T) {
	s := newSite(t, Config{})
	s.route(always(200)...)
	s.proxy.clients.mu.Lock()
	s.proxy.clients.limit = 1
	s.proxy.clients.mu.Unlock()
	s.get("/").want(200)
	s.get("http://a.test").want(failed)
	s.client.CloseIdleConnections()
	eventually(t, "there is room again", func() bool { return s.get("http://a.test").status == 200 })
}

func TestSlowBodyIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, proxy: must(New(Config{}))}
		defer s.proxy.Drain(t.Context())
		s.route(&routing.Rule{Backends: to("web")})
		client, server := net.Pipe()
		var drip sync.WaitGroup
		defer drip.Wait()
		defer client.Close()
		s.proxy.ServeConn(server, netip.MustParseAddrPort("127.0.0.1:80"))
		drip.Go(func() {
			_, err := io.WriteString(client, "POST / HTTP/1.1\r\nHost: a.test\r\nContent-Length: 100\r\n\r\n")
			for ; err == nil; time.Sleep(time.Second) {
				_, err = io.WriteString(client, "x")
			}
		})
		s.read("a byte a second", must(http.ReadResponse(bufio.NewReader(client), nil)), nil).want(408)
	})
}

func TestBackendGetsTheClientsSpelling(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, _ []routing.Backend) {
		s.pods("web", echo(""))
		for _, target := range []string{"/a%2Fb|c?d", "//a%2Fb", "/?"} {
			s.raw("GET "+target+" HTTP/1.1\r\nHost: a.test\r\n\r\n").want(200, "Target: "+target)
		}
	})
}

func TestBackendGetsTheClientsHeaders(t *testing.T) {
	var sent atomic.Pointer[string]
	s := newSite(t, Config{Dial: func(_ context.Context, network, address string) (net.Conn, error) {
		return recordingConn{must(net.Dial(network, address)), &sent}, nil
	}})
	s.route(&routing.Rule{Backends: to("web")})
	s.pods("web", echo(""))
	for _, c := range [][3]string{
		{"SOAPAction: a", "SOAPAction: a", "Soapaction"},
		{"Soapaction: a", "Soapaction: a", "SOAPAction"},
		{"Pragma: no-cache", "Pragma: no-cache", "Cache-Control"},
		{"Pragma: no-cache\r\ncache-control: no-cache", "Cache-Control: no-cache", "cache-control"},
	} {
		s.raw("GET / HTTP/1.1\r\nHost: a.test\r\n" + c[0] + "\r\n\r\n").want(200)
		if head := *sent.Load(); !strings.Contains(head, c[1]) || strings.Contains(head, c[2]) {
			t.Errorf("%q: the backend got %q", c[0], head)
		}
	}
}

type recordingConn struct {
	net.Conn
	lastWrite *atomic.Pointer[string]
}

func (c recordingConn) Write(p []byte) (int, error) {
	c.lastWrite.Store(new(string(p)))
	return c.Conn.Write(p)
}
