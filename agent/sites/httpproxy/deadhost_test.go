package httpproxy

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

// A node without power sends no reset, so its pooled connections look sound.
func TestPooledConnectionToADeadHost(t *testing.T) {
	testkit.RequireRoot(t)
	t.Parallel()
	eachProtocol(t, func(t *testing.T, s *site, _ []routing.Backend) {
		t.Parallel()
		s.proxy.config.ackTimeout = time.Second
		accepted := make(chan net.Conn, 8)
		dead := s.start(&http.Server{Handler: echo("dead"), ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			accepted <- c
			return ctx
		}})
		s.endpoints("web", dead)
		s.send("PUT /", bytes.NewReader([]byte("x"))).want(200)
		nstest.DropPackets(t, (<-accepted).(*net.TCPConn))
		s.endpoints("web", dead, s.start(&http.Server{Handler: echo("alive")}))
		s.get("/").want(200)
		s.get("/").want(200)
	})
}

func TestBackendMayPauseAnUpload(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	s := newSite(t, Config{ackTimeout: time.Second / 2})
	s.route(&routing.Rule{Backends: to("web")})
	s.pods("web", func(_ http.ResponseWriter, r *http.Request) {
		<-time.After(2 * time.Second)
		io.Copy(io.Discard, r.Body)
	})
	s.send("POST /", bytes.NewReader(make([]byte, 1<<20))).want(200)
}
