package agenttunnel

import (
	"io"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"
)

// The names of the protocols for ALPN. They are on the wire.
const (
	Protocol        = "holt-tunnel/1"
	AddressProtocol = "holt-address/1"
)

const (
	pingInterval = time.Second
	// maxSilence closes a tunnel whose packets no longer arrive, as after the router has got a new address. It leaves room for a
	// ping that waits behind a full window on a slow line.
	maxSilence = 15 * time.Second
	// window allows 5 MB/s for each stream at a round trip of 100 ms.
	window = 512 << 10
)

// watchedConn notes when data last arrived, and fails a read after maxSilence.
type watchedConn struct {
	net.Conn
	lastRead atomic.Pointer[time.Time]
}

func watch(conn net.Conn) *watchedConn {
	c := &watchedConn{Conn: conn}
	c.lastRead.Store(new(time.Now()))
	return c
}

func (c *watchedConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(maxSilence)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.lastRead.Store(new(time.Now()))
	}
	return n, err
}

func (c *watchedConn) silence() time.Duration { return time.Since(*c.lastRead.Load()) }

func sessionConfig() *yamux.Config {
	config := yamux.DefaultConfig()
	config.KeepAliveInterval = pingInterval
	config.ConnectionWriteTimeout = 4 * maxSilence // also the timeout of a ping; watchedConn notices a dead connection
	config.MaxStreamWindowSize = window
	config.LogOutput = io.Discard
	return config
}
