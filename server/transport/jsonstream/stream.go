package jsonstream

import (
	"context"
	"net/http"
	"time"

	"github.com/gorilla/websocket"
)

// Protocol is the subprotocol of the WebSocket.
const Protocol = "json.holt.dev"

// writeTimeout ends the stream of a client that does not read.
const writeTimeout = 30 * time.Second

// Send sends one message, which has no line break.
type Send func(message []byte) error

// Serve answers the request with the messages that run sends. run's context ends when the client leaves.
// A WebSocket from a page of another origin is rejected.
func Serve(w http.ResponseWriter, r *http.Request, run func(context.Context, Send)) {
	if websocket.IsWebSocketUpgrade(r) {
		serveWebSocket(w, r, run)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	control := http.NewResponseController(w)
	run(r.Context(), func(message []byte) error {
		// Setting a deadline fails only on a closed connection, which a write reports too.
		_ = control.SetWriteDeadline(time.Now().Add(writeTimeout))
		defer control.SetWriteDeadline(time.Time{}) // in HTTP/2, a deadline also ends a stream that does not write
		// The limited capacity makes append copy the message instead of writing into the caller's array.
		line := append(message[:len(message):len(message)], '\n')
		if _, err := w.Write(line); err != nil {
			return err
		}
		return control.Flush()
	})
}

func serveWebSocket(w http.ResponseWriter, r *http.Request, run func(context.Context, Send)) {
	upgrader := websocket.Upgrader{Subprotocols: []string{Protocol}, HandshakeTimeout: writeTimeout}
	conn, err := upgrader.Upgrade(w, r, nil)
	if err != nil {
		return // Upgrade has already sent an error response
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() }) // ends the read, and a write that waits
	go func() {
		defer cancel()
		_, _, _ = conn.NextReader() // answers pings, and returns at the end; a client sends no messages
	}()
	run(ctx, func(message []byte) error {
		if err := conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
			return err
		}
		return conn.WriteMessage(websocket.TextMessage, message)
	})
	// If the close message cannot be sent, the client sees the connection close without it.
	_ = conn.WriteControl(websocket.CloseMessage, websocket.FormatCloseMessage(websocket.CloseNormalClosure, ""), time.Now().Add(time.Second))
}
