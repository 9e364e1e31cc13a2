package api

import (
	"encoding/base64"
	"io"
	"net/http"
	"time"

	"github.com/gorilla/websocket"

	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/stall"
)

const (
	// The subprotocols of logs. A client that names no subprotocol gets binary messages.
	binaryProtocol = "binary.k8s.io"
	base64Protocol = "base64.binary.k8s.io"

	// closeTimeout is how long a client may take to confirm the end of a WebSocket.
	closeTimeout = time.Second
	// maxClientMessage bounds the messages of a client, in bytes. They are discarded.
	maxClientMessage = 64 << 10
)

// webSocket sends a watch or a log as messages. One goroutine writes.
type webSocket struct {
	conn *websocket.Conn
	gone chan struct{} // closed when the connection has ended
}

// acceptWebSocket upgrades the connection, and calls cancel when the client leaves. After a failed handshake it
// returns nil, and the error response has already been sent.
func acceptWebSocket(w http.ResponseWriter, r *http.Request, protocols []string, cancel func()) *webSocket {
	// Kubernetes checks no origin either, and its clients send arbitrary origins.
	upgrader := websocket.Upgrader{Subprotocols: protocols, HandshakeTimeout: stall.Timeout, CheckOrigin: func(*http.Request) bool { return true }}
	conn, err := upgrader.Upgrade(w, r, http.Header{forward.HeaderAuditID: w.Header().Values(forward.HeaderAuditID)})
	if err != nil {
		return nil
	}
	conn.SetReadLimit(maxClientMessage)
	s := &webSocket{conn: conn, gone: make(chan struct{})}
	go func() {
		defer close(s.gone)
		defer cancel()
		for { // reading answers pings and notices the end
			if _, _, err := conn.NextReader(); err != nil {
				return
			}
		}
	}()
	return s
}

func (s *webSocket) send(kind int, data []byte) error {
	if err := s.conn.SetWriteDeadline(time.Now().Add(stall.Timeout)); err != nil {
		return err
	}
	return s.conn.WriteMessage(kind, data)
}

// Write sends a part of a log.
func (s *webSocket) Write(p []byte) (int, error) {
	if s.conn.Subprotocol() == base64Protocol {
		return len(p), s.send(websocket.TextMessage, base64.StdEncoding.AppendEncode(nil, p))
	}
	return len(p), s.send(websocket.BinaryMessage, p)
}

// sendLog sends a whole log and closes the WebSocket. The first message is empty, as in Kubernetes.
// A failed read or write is reported only through the close code. The connection is closed even if that code cannot be
// sent.
func (s *webSocket) sendLog(log io.Reader) {
	_, err := s.Write(nil)
	if err == nil {
		_, err = io.Copy(s, log)
	}
	if err != nil {
		s.close(websocket.CloseInternalServerErr) // the client must not mistake a truncated log for a complete one
		return
	}
	s.close(websocket.CloseNormalClosure)
}

// close sends a close message and waits briefly for the client to leave. It closes the connection even if that fails.
func (s *webSocket) close(code int) {
	if s.conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(code, ""), time.Now().Add(stall.Timeout)) == nil {
		select {
		case <-s.gone:
		case <-time.After(closeTimeout):
		}
	}
	_ = s.conn.Close() // stops the reading goroutine
	<-s.gone
}
