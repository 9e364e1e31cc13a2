package jsonstream_test

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gorilla/websocket"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/transport/jsonstream"
)

// serve sends one message. The channel is closed when the stream has noticed that its client has left.
func serve(t *testing.T) (address string, ended chan struct{}) {
	ended = make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		jsonstream.Serve(w, r, func(ctx context.Context, send jsonstream.Send) {
			defer close(ended)
			shared := []byte("{}!")
			if err := send(shared[:2]); err != nil || shared[2] != '!' {
				t.Errorf("send returns %v, and leaves the buffer %q", err, shared)
			}
			<-ctx.Done()
		})
	}))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String(), ended
}

func TestLines(t *testing.T) {
	address, ended := serve(t)
	resp, err := http.Get("http://" + address)
	testkit.Must(t, err)
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != "{}\n" {
		t.Errorf("got %q, %v", line, err)
	}
	testkit.Must(t, resp.Body.Close())
	<-ended
}

func TestWebSocket(t *testing.T) {
	address, ended := serve(t)
	dialer := websocket.Dialer{Subprotocols: []string{"base64url.bearer.authorization.k8s.io.abc", jsonstream.Protocol}}
	if _, resp, err := dialer.Dial("ws://"+address, http.Header{"Origin": {"http://other.test"}}); resp == nil || resp.StatusCode != http.StatusForbidden {
		t.Fatalf("another origin gets %v, %v", resp, err)
	}
	conn, _, err := dialer.Dial("ws://"+address, http.Header{"Origin": {"http://" + address}})
	testkit.Must(t, err)
	if kind, message, err := conn.ReadMessage(); kind != websocket.TextMessage || string(message) != "{}" || conn.Subprotocol() != jsonstream.Protocol {
		t.Errorf("got %q of type %d with the protocol %q: %v", message, kind, conn.Subprotocol(), err)
	}
	testkit.Must(t, conn.Close())
	<-ended
}
