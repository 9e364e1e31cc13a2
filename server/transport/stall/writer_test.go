package stall

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/holt-project/holt/internal/httpserver"
	"github.com/holt-project/holt/internal/testkit"
)

// dial starts a server that guards its responses with a short timeout, and connects to it.
func dial(t *testing.T, protocol string, ownHTTP2 bool, handler http.HandlerFunc) *tls.Conn {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		guarded := &writer{ResponseWriter: w, timeout: 50 * time.Millisecond}
		defer guarded.finish()
		handler(guarded, r)
	}))
	server.EnableHTTP2 = protocol == http2.NextProtoTLS
	server.Config.IdleTimeout = time.Hour
	if ownHTTP2 {
		httpserver.ConfigureServer(t.Context(), server.Config, slog.New(slog.DiscardHandler))
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	config := server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	config.NextProtos = []string{protocol}
	conn, err := tls.Dial("tcp", server.Listener.Addr().String(), config)
	testkit.Must(t, err)
	t.Cleanup(func() { conn.Close() })
	testkit.Must(t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	return conn
}

// awaitReset sends a request without granting a window for its response, and waits until the server resets the stream.
func awaitReset(t *testing.T, conn *tls.Conn) {
	_, err := conn.Write([]byte(http2.ClientPreface))
	testkit.Must(t, err)
	framer := http2.NewFramer(conn, conn)
	testkit.Must(t, framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0}))
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for name, value := range map[string]string{":method": "GET", ":scheme": "https", ":authority": "holt", ":path": "/"} {
		testkit.Must(t, encoder.WriteField(hpack.HeaderField{Name: name, Value: value}))
	}
	testkit.Must(t, framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true}))
	for {
		frame, err := framer.ReadFrame()
		testkit.Must(t, err)
		if reset, ok := frame.(*http2.RSTStreamFrame); ok {
			if reset.ErrCode != http2.ErrCodeInternal {
				t.Errorf("the stream was reset with %v, which does not come from a deadline", reset.ErrCode)
			}
			return
		}
	}
}

func TestAnUnreadHTTP2ResponseIsReset(t *testing.T) {
	for server, own := range map[string]bool{"net/http": false, "httpserver": true} {
		for _, size := range []int{10, 1 << 20} { // net/http sends the small response after the handler has returned
			t.Run(fmt.Sprint(server, " ", size), func(t *testing.T) {
				returned := make(chan struct{})
				awaitReset(t, dial(t, http2.NextProtoTLS, own, func(w http.ResponseWriter, _ *http.Request) {
					defer close(returned)
					w.WriteHeader(http.StatusUnauthorized)
					_, _ = w.Write(make([]byte, size))
				}))
				<-returned
			})
		}
	}
}

func TestAnUnreadHTTP1ResponseFails(t *testing.T) {
	failed := make(chan struct{})
	conn := dial(t, "http/1.1", false, func(w http.ResponseWriter, _ *http.Request) {
		defer close(failed)
		data := make([]byte, 1<<20)
		for {
			if _, err := w.Write(data); err != nil {
				return
			}
		}
	})
	_, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: holt\r\n\r\n")
	testkit.Must(t, err)
	select {
	case <-failed:
	case <-time.After(20 * time.Second):
		t.Error("the handler is still blocked")
	}
}

// slowLink carries 2 KiB each second, and records the deadlines that are set.
type slowLink struct {
	*httptest.ResponseRecorder
	deadlines []time.Time
}

func (l *slowLink) Write(p []byte) (int, error) {
	<-time.After(time.Duration(len(p)) * time.Second / 2048)
	return l.ResponseRecorder.Write(p)
}

func (l *slowLink) SetWriteDeadline(deadline time.Time) error {
	l.deadlines = append(l.deadlines, deadline)
	return nil
}

func TestASlowClientAndAQuietHandlerAreNotCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &slowLink{ResponseRecorder: httptest.NewRecorder()}
		data := bytes.Repeat([]byte("0123456789"), 100_000)
		guardedTwice := Handler(Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, err := w.Write(data)
			testkit.Must(t, err)
			testkit.Must(t, http.NewResponseController(w).Flush())
			<-time.After(time.Hour)
		})))
		guardedTwice.ServeHTTP(link, httptest.NewRequest(http.MethodGet, "/", nil))
		if !bytes.Equal(link.Body.Bytes(), data) {
			t.Errorf("the client got %d bytes that differ from the response", link.Body.Len())
		}
		if len(link.deadlines) != 1 || time.Until(link.deadlines[0]) != Timeout {
			t.Errorf("the deadlines are %v, want only one for the end of the response", link.deadlines)
		}
	})
}

func BenchmarkSmallResponse(b *testing.B) {
	response := httptest.NewRecorder()
	response.Body = nil
	data := []byte("ok")
	b.ReportAllocs()
	for b.Loop() {
		w, finish := Guard(response)
		_, _ = w.Write(data)
		finish()
	}
}
