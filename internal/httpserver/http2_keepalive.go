package httpserver

import (
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

// An agent sends a ping after each second of silence, so that it notices a dead server. Answering takes a wake-up, two reads
// and a write, which adds up with thousands of agents. A server with many connections therefore sends a keep-alive just before
// each ping would be due. That takes only the write, and many connections share the wake-up.
const (
	// keepAliveInterval is a little shorter than the silence after which an agent sends a ping.
	keepAliveInterval = 900 * time.Millisecond
	// keepAliveBeat groups the keep-alives of different connections into batches that are too small to delay requests.
	keepAliveBeat = 50 * time.Millisecond
	// manyConnections is the number of connections from which the API sends keep-alives. Unlike pings, they do not show that
	// the server can still hear the client. If only that direction fails, the client notices up to a second later.
	manyConnections = 200
)

// answerPing answers a ping, and starts the keep-alives if the client pings as often as an agent. The caller must hold the lock.
func (c *http2Conn) answerPing(data [8]byte) {
	c.framer.WritePing(true, data)
	sinceLastPing := time.Since(c.lastPing)
	c.lastPing = time.Now()
	pingsLikeAgent := sinceLastPing > keepAliveInterval && sinceLastPing < 2*keepAliveInterval
	threshold := c.server.limits.keepAlivesFrom
	serverIsCrowded := threshold > 0 && c.server.connections.Load() >= threshold
	if c.keepAliveTimer == nil && pingsLikeAgent && serverIsCrowded {
		c.keepAliveTimer = time.AfterFunc(untilKeepAlive(), func() { c.locked(c.sendKeepAlive) })
	}
}

// sendKeepAlive sends the answer to a ping that nobody has asked for. Clients ignore that, and must not reply to it.
func (c *http2Conn) sendKeepAlive() {
	if c.closed {
		return
	}
	if c.out.len() == 0 { // otherwise they would pile up for a client that does not read
		c.framer.WritePing(true, [8]byte{})
	}
	c.keepAliveTimer.Reset(untilKeepAlive())
}

func untilKeepAlive() time.Duration {
	earliest := time.Now().Add(keepAliveInterval - keepAliveBeat)
	return time.Until(sleep.NextBeat(earliest, keepAliveBeat))
}
