//lint:file-ignore SA1019 the library's client takes a connection that the test has made

package httpserver

import (
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"github.com/holt-project/holt/internal/testkit"
)

// writeCounter counts what a client sends.
type writeCounter struct {
	net.Conn
	writes atomic.Int32
}

func (c *writeCounter) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestOnlyACrowdedServerSavesAgentsTheirPings(t *testing.T) {
	const watched = 30 * time.Second
	for name, c := range map[string]struct {
		keepAlivesFrom int32
		pingAfter      time.Duration
		pings          int32
	}{
		"an agent of a crowded server":      {keepAlivesFrom: 1, pingAfter: time.Second, pings: 0},
		"an agent of a small server":        {keepAlivesFrom: 2, pingAfter: time.Second, pings: 30},
		"an agent of a server without them": {keepAlivesFrom: 0, pingAfter: time.Second, pings: 30},
		"a client that pings rarely":        {keepAlivesFrom: 1, pingAfter: 5 * time.Second, pings: 6},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := New(slog.New(slog.DiscardHandler))
			s.limits.keepAlivesFrom = c.keepAlivesFrom
			clientSide, serverSide := net.Pipe()
			go s.Serve(serverSide, answer)
			defer time.Sleep(time.Hour)
			defer s.CloseIdle()
			defer clientSide.Close()
			client := &writeCounter{Conn: clientSide}
			conn, err := (&http2.Transport{ReadIdleTimeout: c.pingAfter}).NewClientConn(client)
			testkit.Must(t, err)

			time.Sleep(10*time.Second + time.Millisecond)
			before := client.writes.Load()
			time.Sleep(watched)
			if pings := client.writes.Load() - before; pings != c.pings {
				t.Errorf("%s has sent %d pings in %v, want %d", name, pings, watched, c.pings)
			}
			goClient{t, conn}.wantEcho(nil)
		})
	}
}
