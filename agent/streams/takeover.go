package streams

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
)

// takeover wraps the ResponseWriter of a request whose connection will be hijacked. It detects when the client disconnects,
// which net/http stops doing after a hijack.
type takeover struct {
	http.ResponseWriter
	ctx   context.Context // canceling it closes the connection
	ended func()          // called when nothing more can be read from the client; it may be called again
}

// Unwrap is for http.ResponseController.
func (t *takeover) Unwrap() http.ResponseWriter { return t.ResponseWriter }

// Hijack takes over the connection. If it fails after the takeover, it closes the connection.
func (t *takeover) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(t.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	buffered, err := rw.Reader.Peek(rw.Reader.Buffered())
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	watched := &watchedConn{Conn: conn, in: conn, ended: t.ended, close: sync.OnceValue(conn.Close)}
	context.AfterFunc(t.ctx, func() { _ = watched.close() })
	if len(buffered) > 0 {
		watched.in = io.MultiReader(bytes.NewReader(bytes.Clone(buffered)), conn)
	}
	return watched, bufio.NewReadWriter(bufio.NewReader(watched), bufio.NewWriter(watched)), nil
}

// watchedConn is a connection that calls ended when a read fails or it is closed.
type watchedConn struct {
	net.Conn
	in    io.Reader // any buffered bytes, followed by the connection
	ended func()
	close func() error // the context and the protocol both call it, in either order
}

// Read calls ended after any error, including EOF, and returns the error unchanged.
func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.in.Read(p)
	if err != nil {
		c.ended()
	}
	return n, err
}

// Close is called by the protocol, for example when the client closes the session.
func (c *watchedConn) Close() error {
	c.ended()
	return c.close()
}
