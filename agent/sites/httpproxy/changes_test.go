package httpproxy

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/testkit"
)

func TestChangesUnderLoadLoseNothing(t *testing.T) {
	testkit.Slow(t)
	eachProtocol(t, func(t *testing.T, s *site, web []routing.Backend) {
		old := &http.Server{Handler: echo("")}
		s.endpoints("web", s.start(old))
		var done [4]atomic.Int32
		var load sync.WaitGroup
		defer load.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for i := range done {
			load.Go(func() {
				for ctx.Err() == nil && !t.Failed() {
					text := fmt.Sprint(i, done[i].Add(1))
					equal(t, "body", s.send("PUT /", strings.NewReader(text)).want(200, "Connection").body, text)
				}
			})
		}
		progress := func() {
			for i := range done {
				before := done[i].Load()
				eventually(t, "the load goes on", func() bool { return done[i].Load() > before+1 || t.Failed() })
			}
		}
		for range 10 {
			next := &http.Server{Handler: echo("")}
			addr := s.start(next)
			s.certificate("shop/tls", "a.test")
			s.route(&routing.Rule{Backends: web})
			s.endpoints("web", addr)
			old.Shutdown(endedContext())
			progress()
			old = next
		}
	})
}

func endedContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func TestDrain(t *testing.T) {
	eachProtocol(t, func(t *testing.T, s *site, _ []routing.Backend) {
		t.Parallel()
		var drain sync.WaitGroup
		started := make(chan struct{})
		idle := s.dial("80")
		s.pods("web", func(http.ResponseWriter, *http.Request) {
			close(started)
			io.Copy(io.Discard, idle)
		})
		drain.Go(func() {
			<-started
			s.proxy.Drain(t.Context())
		})
		s.get("/").want(200)
		drain.Wait()
		s.get("http://a.test").want(failed)
	})
}

// New connections wait for the next agent during a drain, and these streams would never end.
func TestDrainEndsEndlessStreams(t *testing.T) {
	t.Parallel()
	s := newSite(t, Config{})
	s.route(&routing.Rule{Backends: to("web")})
	s.pods("web", func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		if r.Header["Upgrade"] != nil {
			io.WriteString(conn, "HTTP/1.1 101 Go\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		} else {
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
		}
		io.Copy(io.Discard, conn)
	})
	defer must(s.open("GET /", nil, "Connection: Upgrade", "Upgrade: websocket")).Body.Close()
	defer must(s.open("GET /", nil, "Accept: text/event-stream")).Body.Close()
	ctx, cancel := context.WithTimeout(t.Context(), patience/2)
	defer cancel()
	s.proxy.Drain(ctx)
	equal(t, "the drain's timeout", ctx.Err(), nil)
}

// The caller forgets a Service's endpoints as soon as no route names the Service.
func TestRequestOutlivesItsRoute(t *testing.T) {
	s := newSite(t, Config{})
	s.pods("old", echo("old"))
	s.pods("auth", func(http.ResponseWriter, *http.Request) {
		s.route(always(404)...)
		s.endpoints("old")
	})
	s.route(&routing.Rule{Backends: to("old"), ExternalAuth: &routing.ExternalAuth{Backend: &to("auth")[0]}})
	s.get("/").want(200, "Pod: old")
	s.route(&routing.Rule{Backends: to("old")})
	s.get("/").want(503)
}
