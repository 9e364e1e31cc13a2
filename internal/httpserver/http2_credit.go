package httpserver

import (
	"time"

	"golang.org/x/net/http2"
)

const (
	maxDebt         = 1000
	maxSavings      = 10_000
	creditPerSecond = 100
	creditPerFrame  = 4

	// A client that resets a stream of this age has given up on a slow answer. maxStreams bounds the rate of such resets.
	giveUpAge = 100 * time.Millisecond

	// tinyWindow is the size below which a frame of DATA costs more than its bytes are worth.
	tinyWindow        = 1 << 10
	tinyFrameInterval = time.Millisecond
)

// credit limits frames that cause work without advancing a request, such as resets and pings. Each adds to the debt, and too
// much debt closes the connection. The debt shrinks with time and with progress on requests. Progress can also be saved up
// as negative debt, because a client may react to a response long after it was sent.
type credit struct {
	debt float64
	at   time.Time
	// unreturned is the window that the client may still give back for the DATA sent, on streams and on the connection.
	unreturned int64
	tinyFrame  time.Time // when the latest tiny frame may be sent
}

func (c *credit) earn(frames float64) { c.debt = max(c.debt-frames, -maxSavings) }

func (c *credit) spend() error {
	now := time.Now()
	if c.debt > 0 {
		c.debt = max(c.debt-now.Sub(c.at).Seconds()*creditPerSecond, 0)
	}
	c.debt++
	c.at = now
	if c.debt > maxDebt {
		return http2.ConnectionError(http2.ErrCodeEnhanceYourCalm)
	}
	return nil
}

// spendUpdate accounts for a WINDOW_UPDATE that is tiny or for a closed stream. It is free if it can be a refund of DATA.
// A large increment counts only in part, because the client may have meant to enlarge the window.
func (c *credit) spendUpdate(increment uint32) error {
	if refund := int64(min(increment, tinyWindow)); refund <= c.unreturned {
		c.unreturned -= refund
		return nil
	}
	return c.spend()
}

// tinyFrameDelay returns how long to delay a frame that a tiny window has cut short. It allows a burst of one second's worth
// of frames.
func (c *credit) tinyFrameDelay() time.Duration {
	now := time.Now()
	if earliest := now.Add(-time.Second); c.tinyFrame.Before(earliest) {
		c.tinyFrame = earliest
	}
	c.tinyFrame = c.tinyFrame.Add(tinyFrameInterval)
	return c.tinyFrame.Sub(now)
}
