//lint:file-ignore SA1019 the library's client takes a connection that the test has made

package httpserver

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"

	"github.com/holt-project/holt/internal/testkit"
)

const testUnreadBodies = 1 << 20

// connectBounded connects Go's client to a server that limits the unread bodies of a connection.
func connectBounded(t *testing.T, test func(*testing.T, goClient)) {
	synctest.Test(t, func(t *testing.T) {
		s := New(slog.New(slog.DiscardHandler))
		s.limits.unreadBodies = testUnreadBodies
		client, server := net.Pipe()
		go s.Serve(server, answer)
		defer time.Sleep(time.Hour)
		defer s.CloseIdle()
		defer client.Close()
		conn, err := new(http2.Transport).NewClientConn(client)
		testkit.Must(t, err)
		synctest.Wait() // for the server's settings
		test(t, goClient{t, conn})
	})
}

func TestHTTP2UnreadBodiesOfAConnectionAreBounded(t *testing.T) {
	connectBounded(t, func(t *testing.T, c goClient) {
		const uploads = 40
		for range 3 { // each round needs the window that the resets of the previous one have freed
			ctx, cancel := context.WithCancel(t.Context())
			read := make(chan int, 10_000)
			for range uploads {
				r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://a/wait", countingReader{read})
				go c.conn.RoundTrip(r)
			}
			synctest.Wait()
			held := 0
			for len(read) > 0 {
				held += <-read
			}
			// The client has read up to one frame more than it could send.
			if held < testUnreadBodies || held > testUnreadBodies+uploads*frameSize {
				t.Errorf("the server holds %d bytes, want %d", held, testUnreadBodies)
			}
			cancel()
			time.Sleep(2 * time.Second)
			c.wantEcho(nil)
		}
	})
}

func TestHTTP2UploadsUseWhatStalledOnesLeaveOfTheWindow(t *testing.T) {
	connectBounded(t, func(t *testing.T, c goClient) {
		for range testUnreadBodies / initialWindow { // leaves 16 bytes
			go c.post(context.Background(), "/wait", make([]byte, 300<<10), nil)
		}
		synctest.Wait()
		answer, err := c.post(t.Context(), "/", make([]byte, 1000), nil)
		testkit.Must(t, err)
		start := time.Now()
		if body, err := io.ReadAll(answer.Body); len(body) != 1000 || time.Since(start) > 0 {
			t.Errorf("got %d bytes, %v", len(body), err)
		}
		if active := c.conn.State().StreamsActive; active < testUnreadBodies/initialWindow {
			t.Errorf("the upload had to wait until only %d streams were left", active)
		}
	})
}

func TestHTTP2DataBeyondTheConnectionsWindowIsAnError(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		synctest.Wait()
		p.server.limits.unreadBodies = 2 * initialWindow
		go p.conn.Write(record(func(f *http2.Framer) {
			for id := uint32(1); id < 20; id += 2 {
				open(f, id, "/wait", false)
				f.WriteData(id, false, make([]byte, frameSize))
			}
		}))
		if got := p.events(); !strings.HasPrefix(got, "away FLOW_CONTROL_ERROR") {
			t.Errorf("got %q", got)
		}
	})
}

func TestAWriteDeadlineInterruptsAStalledWrite(t *testing.T) {
	for name, readsConnection := range map[string]bool{"without window": true, "on a stalled connection": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := New(slog.New(slog.DiscardHandler))
				s.limits.allowStalls = true
				client, server := net.Pipe()
				failed := make(chan error, 1)
				go serveHTTP2(t.Context(), s, server, bufio.NewReader(server), func(_ context.Context, w Writer, _ *http.Request) {
					response := &responseWriter{stream: w.(*stream), header: http.Header{}}
					http.NewResponseController(response).SetWriteDeadline(time.Now().Add(time.Minute))
					_, err := response.Write(make([]byte, 1<<20))
					failed <- err
				})
				defer time.Sleep(time.Hour)
				defer s.CloseIdle()
				defer client.Close()
				if readsConnection {
					go io.Copy(io.Discard, client)
				}
				start := time.Now()
				client.Write(record(func(f *http2.Framer) {
					if !readsConnection {
						f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 8 << 20})
						f.WriteWindowUpdate(0, 8<<20)
					}
					open(f, 1, "/", true)
				}))
				select {
				case err := <-failed:
					if err == nil || time.Since(start) != time.Minute {
						t.Errorf("got %v after %s, want an error after a minute", err, time.Since(start))
					}
				case <-time.After(time.Hour):
					t.Error("the write is still waiting")
				}
			})
		})
	}
}
