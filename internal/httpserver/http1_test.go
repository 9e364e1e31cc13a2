package httpserver

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
)

// stretch is how much of its body /wait?read reads.
const stretch = 32 << 10

// answer acts by the request's path. Its default is to return the body.
func answer(ctx context.Context, w Writer, r *http.Request) {
	var body []byte
	var err error
	switch r.URL.Path {
	case "/wait":
		if r.URL.RawQuery == "read" {
			io.CopyN(io.Discard, r.Body, stretch)
		}
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Minute):
		}
		time.Sleep(time.Second)
		return
	case "/slow":
		time.Sleep(time.Second)
	case "/large":
		body = make([]byte, 1<<20)
	default:
		body, err = io.ReadAll(r.Body)
	}
	if err == nil {
		w.WriteHead(http.StatusOK, http.Header{"Cookie": r.Header["Cookie"], "Unsafe": {"\r\n\r\nHTTP/1.1 666 "}})
		w.Write(body)
		w.End(nil)
	}
}

// peer is a client of a server in memory, with virtual time.
type peer struct {
	t       *testing.T
	conn    net.Conn
	server  *Server
	handled atomic.Int32
	ended   chan struct{}
}

// Write takes the server's log, which holds only panics.
func (p *peer) Write(line []byte) (int, error) {
	p.t.Errorf("%s", line)
	return len(line), nil
}

// connect fails if the server leaves a goroutine behind.
func connect(t *testing.T, test func(*testing.T, *peer)) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		p := &peer{t: t, conn: client, ended: make(chan struct{})}
		p.server = New(slog.New(slog.NewTextHandler(p, nil)))
		client.SetDeadline(time.Now().Add(time.Hour))
		go func() {
			defer close(p.ended)
			p.server.Serve(server, func(ctx context.Context, w Writer, r *http.Request) {
				p.handled.Add(1)
				answer(ctx, w, r)
			})
		}()
		defer time.Sleep(time.Hour)
		defer p.server.CloseIdle()
		defer client.Close()
		test(t, p)
	})
}

// statuses returns those of all answers until the server closes the connection.
func (p *peer) statuses() string {
	all, _ := io.ReadAll(p.conn)
	var found []string
	for _, match := range regexp.MustCompile(`HTTP/1.1 (\d+) `).FindAllSubmatch(all, -1) {
		found = append(found, string(match[1]))
	}
	return strings.Join(found, " ")
}

const (
	get     = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	post    = "POST / HTTP/1.1\r\nHost: a\r\n"
	chunked = "Transfer-Encoding: chunked\r\n"
)

// Each request is followed by a further one, which gets an answer only if the connection is still sound.
var http1Cases = []struct{ name, request, want string }{
	{"pipelined", "GET /slow HTTP/1.1\r\nHost: a\r\n\r\n", "200 200"},
	{"empty line after a body", post + "Content-Length: 1\r\n\r\nx\r\n", "200 200"},
	{"chunks and trailers", post + chunked + "\r\n1\r\nx\r\n0\r\nA: b\r\n\r\n", "200 200"},
	{"continue", post + "Expect: 100-continue\r\nContent-Length: 1\r\n\r\nx", "100 200 200"},
	{"HTTP/1.0", "GET / HTTP/1.0\r\n\r\n", "200"},
	{"close", post + "Connection: close\r\n\r\n", "200"},
	{"unread body", "POST /slow HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 27\r\n\r\n", "200"},
	{"length and chunks", post + "Content-Length: 5\r\n" + chunked + "\r\n0\r\n\r\n", "400"},
	{"length far from chunks", post + chunked + strings.Repeat("A: b\r\n", 2000) + "content-LENGTH: 5\r\n\r\n0\r\n\r\n", "400"},
	{"two lengths", post + "Content-Length: 0\r\nContent-Length: 0\r\n\r\n", "400"},
	{"signed length", post + "Content-Length: +0\r\n\r\n", "400"},
	{"unknown encoding", post + "Transfer-Encoding: xchunked\r\n\r\n", "400"},
	{"chunks in HTTP/1.0", "POST / HTTP/1.0\r\nConnection: keep-alive\r\n" + chunked + "\r\n", "400"},
	{"space in a name", post + "Content-Length : 27\r\n\r\n", "400"},
	{"folded line", post + "A: b\r\n " + chunked + "\r\n", "400"},
	{"bare line feed", post + "A: b\nC: d\r\n\r\n", "400"},
	{"bare carriage return", post + "A: b\rC: d\r\n\r\n", "400"},
	{"bare line feed in a chunk", post + chunked + "\r\n1;\nx\r\n0\r\n\r\n", ""},
	{"two hosts", post + "Host: b\r\n\r\n", "400"},
	{"no host", "GET / HTTP/1.1\r\n\r\n", "400"},
	{"version", "GET / HTTP/2.0\r\nHost: a\r\n\r\n", "505"},
	{"huge head", post + "A: " + strings.Repeat("b", 2*MaxHeaderBytes) + "\r\n\r\n", "431"},
}

func TestHTTP1Framing(t *testing.T) {
	for _, c := range http1Cases {
		connect(t, func(t *testing.T, p *peer) {
			go io.WriteString(p.conn, c.request+get)
			if got := p.statuses(); got != c.want {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
		})
	}
}

func TestSlowClientsAreCutOff(t *testing.T) {
	const greeting = http2.ClientPreface + "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	for _, c := range []struct {
		name, start, drip string
		reads             bool
		after             time.Duration
	}{
		{"silent", "", "", true, HeaderTimeout},
		{"slow headers", get + post, "A: b\r\n", true, HeaderTimeout},
		{"idle", get, "", true, idleTimeout},
		{"not reading", get, "", false, StallTimeout},
		{"HTTP/2 without settings", http2.ClientPreface, "", true, HeaderTimeout},
		{"HTTP/2 with slow headers", greeting + "\x00\x01\x00\x01\x05\x00\x00\x00\x01", "x", true, HeaderTimeout},
		{"HTTP/2 with pings only", greeting, "\x00\x00\x08\x06\x00\x00\x00\x00\x0012345678", true, idleTimeout},
		{"HTTP/2 not reading", greeting, "", false, StallTimeout},
	} {
		connect(t, func(t *testing.T, p *peer) {
			start := time.Now()
			if c.reads {
				go io.Copy(io.Discard, p.conn)
			}
			go func() {
				for _, err := io.WriteString(p.conn, c.start); err == nil && c.drip != ""; time.Sleep(time.Second) {
					_, err = io.WriteString(p.conn, c.drip)
				}
			}()
			<-p.ended
			if time.Since(start) != c.after {
				t.Errorf("%s: closed after %s, want %s", c.name, time.Since(start), c.after)
			}
		})
	}
}

func TestHTTP1DrainAnswersOneMoreRequest(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		p.server.Drain()
		go io.WriteString(p.conn, get+get)
		if got := p.statuses(); got != "200" {
			t.Errorf("got %q", got)
		}
	})
}

// A client that has just connected, or has just got an answer without "Connection: close", is about to send a request.
func TestHTTP1CloseWaitsForAnExpectedRequest(t *testing.T) {
	for before, want := range map[string]string{"": "200", get: "200 200"} {
		connect(t, func(t *testing.T, p *peer) {
			io.WriteString(p.conn, before)
			synctest.Wait()
			p.server.CloseIdle()
			time.AfterFunc(time.Second/2, func() { io.WriteString(p.conn, get) })
			if got := p.statuses(); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// No input may make the server panic or keep a goroutine.
func FuzzServe(f *testing.F) {
	for _, c := range http1Cases {
		f.Add([]byte(c.request[:min(len(c.request), 300)]))
	}
	for _, c := range http2Cases {
		data := record(c.send)
		f.Add(data[:min(len(data), 300)])
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		connect(t, func(_ *testing.T, p *peer) {
			go p.conn.Write(data)
			io.Copy(io.Discard, p.conn)
		})
	})
}
