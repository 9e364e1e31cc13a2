package harness

import (
	"bufio"
	"context"
	"net"
	"net/http"
)

// Connection is one TCP connection to a whoami. Unlike an http.Client, it never reconnects. Only Close may be called
// concurrently, and it interrupts the other methods.
type Connection struct {
	net.Conn
	reader *bufio.Reader
}

// NewConnection takes over conn.
func NewConnection(conn net.Conn) *Connection {
	return &Connection{Conn: conn, reader: bufio.NewReader(conn)}
}

// Ask sends one request, and waits for the answer until the connection's deadline.
func (c *Connection) Ask() (Answer, error) {
	return ask(context.Background(), &http.Client{Transport: c}, "http://"+c.RemoteAddr().String()+"/", nil)
}

// RoundTrip implements http.RoundTripper.
func (c *Connection) RoundTrip(req *http.Request) (*http.Response, error) {
	if err := req.Write(c.Conn); err != nil {
		return nil, err
	}
	return http.ReadResponse(c.reader, req)
}

// Idle sends nothing, and returns the error with which the connection breaks. It returns nil if data arrives instead.
func (c *Connection) Idle() error {
	_, err := c.reader.Peek(1)
	return err
}
