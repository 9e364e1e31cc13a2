package httpserver

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"runtime"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

const (
	maxStreams = 128
	// handlersPerStream leaves room for the handlers of streams that the client has reset. Further streams wait for a handler.
	handlersPerStream = 2
	// Header compression lets a few bytes expand into a large head. A head counts as inflated if its decoded size exceeds
	// twice the size of its frames by more than inflatedBy, which is only possible with repeated fields. A connection runs
	// at most maxInflated handlers with such a head.
	inflatedBy    = 16 << 10
	maxInflated   = 32
	frameSize     = 16 << 10
	maxFrameBytes = 2 * MaxHeaderBytes // of a frame with its CONTINUATION frames
	uploadGrace   = time.Second        // how long a client may keep uploading after an early response
	// minLinger lets the client of a long idle connection read GOAWAY. A sleeping client never closes its side.
	minLinger = 250 * time.Millisecond

	// The protocol's constants.
	initialWindow   = 65535
	maxWindow       = math.MaxInt32
	maxStreamID     = math.MaxInt32
	headerTableSize = 4096
)

// http2Conn has one goroutine that reads frames and one that writes. Handlers put their frames into out themselves, so
// the answers of many streams share one write.
type http2Conn struct {
	server  *Server
	ctx     context.Context // the parent of the requests' contexts
	conn    net.Conn
	handler Handler
	wake    chan struct{} // for the writing goroutine

	mu        sync.Mutex // also guards the streams
	room      sync.Cond  // out has shrunk, or a stream was closed
	out       output
	framer    *http2.Framer // writes to out
	encoder   *hpack.Encoder
	block     bytes.Buffer // of the encoder
	streams   map[uint32]*stream
	handlers  int
	waiting   []*stream // for a handler
	inflated  int       // handlers with an inflated head
	lastID    uint32
	skippedID uint32 // the highest ID below lastID that the client has not used
	resetID   uint32 // of the highest stream that the server has reset
	finalID   uint32 // of the last GOAWAY
	idleSince time.Time
	idleTimer *time.Timer
	credit    credit

	lastPing       time.Time
	keepAliveTimer *time.Timer // nil until keep-alives are sent

	sendWindow, initialSendWindow int64 // of the connection, and of a new stream
	dataSent                      int64
	unrefunded, wideStreams       int
	unread                        int  // bytes in the bodies of all streams
	goingAway                     bool // new streams are refused
	closed                        bool // nothing more is put into out
}

func serveHTTP2(ctx context.Context, s *Server, conn net.Conn, reader *bufio.Reader, handler Handler) {
	c := &http2Conn{
		server: s, ctx: ctx, conn: conn, handler: handler, wake: make(chan struct{}, 1), streams: map[uint32]*stream{},
		idleSince: time.Now(), finalID: maxStreamID, sendWindow: initialWindow, initialSendWindow: initialWindow,
	}
	c.room.L = &c.mu
	s.connections.Add(1)
	defer s.connections.Add(-1)
	// The framer writes to a buffer, so its errors are not checked. writeLoop sends the buffer, and closes the connection if
	// that fails.
	c.framer = http2.NewFramer(&c.out, nil)
	c.encoder = hpack.NewEncoder(&c.block)
	c.locked(func() {
		c.framer.WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: uint32(s.limits.streams)},
			http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: MaxHeaderBytes})
		c.framer.WriteWindowUpdate(0, uint32(c.fullWindow()-initialWindow))
		c.idleTimer = time.AfterFunc(s.limits.idle, func() { c.locked(c.checkIdle) })
	})

	stopOnDrain := context.AfterFunc(s.draining, func() {
		c.locked(func() { c.sendGoAway(maxStreamID, http2.ErrCodeNo) })
	})
	defer stopOnDrain()
	stopOnClose := context.AfterFunc(s.closing, func() { c.locked(c.goAway) })
	defer stopOnClose()

	done := make(chan struct{})
	defer close(done)
	defer c.locked(c.close)
	go c.writeLoop(done)

	// A protocol error is reported to the client with GOAWAY. After any other error the connection is simply closed.
	err := c.readLoop(reader)
	if errors.Is(err, http2.ErrFrameTooLarge) {
		err = http2.ConnectionError(http2.ErrCodeFrameSize)
	}
	if code, ok := errors.AsType[http2.ConnectionError](err); ok {
		c.locked(func() {
			c.sendGoAway(c.lastID, http2.ErrCode(code))
			c.close()
		})
		// Discard further input, because closing with unread data could reset the connection. An error just stops that early.
		io.CopyN(io.Discard, reader, 2<<20) // until the client or writeLoop closes
	}
}

// locked runs f under the lock, and sends the frames that f wrote.
func (c *http2Conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	c.flush()
}

// flush wakes writeLoop if there is something to send, or if the connection is closed. The caller must hold the lock.
func (c *http2Conn) flush() {
	if c.out.len() > 0 || c.closed {
		select {
		case c.wake <- struct{}{}:
		default:
		}
	}
}

func (c *http2Conn) writeLoop(readerDone <-chan struct{}) {
	defer c.conn.Close()
	var seen, lastUse time.Time // lastUse is when the end of the last stream was written
	var out output              // it escapes, so a variable of the loop would be allocated for each write
	send := (*output).sendTo
	if c.server.limits.allowStalls {
		send = (*output).writeTo
	}
	for closed := false; !closed; {
		<-c.wake
		runtime.Gosched() // let runnable handlers add their frames to this write
		c.mu.Lock()
		idleSince := c.idleSince
		out = c.out
		c.out = output{}
		closed = c.closed
		c.room.Broadcast()
		c.mu.Unlock()
		if send(&out, c.conn) != nil {
			c.locked(c.close)
			return
		}
		if !idleSince.Equal(seen) {
			seen = idleSince
			lastUse = time.Now()
		}
	}
	CloseWrite(c.conn)
	select {
	case <-readerDone:
	case <-time.After(max(lingerTimeout-time.Since(lastUse), minLinger)):
	}
}

func (c *http2Conn) readLoop(reader *bufio.Reader) error {
	// Setting a deadline, here and below, fails only on a closed connection, and then the next read fails too.
	c.conn.SetReadDeadline(time.Now().Add(HeaderTimeout))
	preface, err := reader.Peek(len(http2.ClientPreface))
	if err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return errProtocol
	}
	// Discard cannot fail, because Peek has buffered the preface.
	reader.Discard(len(preface))
	limited := &io.LimitedReader{R: reader}
	framer := http2.NewFramer(nil, limited)
	framer.ReadMetaHeaders = hpack.NewDecoder(headerTableSize, nil)
	framer.MaxHeaderListSize = MaxHeaderBytes
	framer.SetMaxReadFrameSize(frameSize)
	framer.SetReuseFrames()
	for first := true; ; first = false {
		limited.N = maxFrameBytes // cuts off an endless run of empty CONTINUATION frames
		head, err := framer.ReadFrameHeader()
		if err != nil {
			return err
		}
		if first && head.Type != http2.FrameSettings {
			return errProtocol
		}
		// A header block that has not fully arrived yet must do so within HeaderTimeout.
		mayWait := head.Type == http2.FrameHeaders &&
			(!head.Flags.Has(http2.FlagHeadersEndHeaders) || int(head.Length) > reader.Buffered())
		if mayWait {
			c.conn.SetReadDeadline(time.Now().Add(HeaderTimeout))
		}
		// receive gets this error too, and decides whether it resets one stream or closes the connection.
		frame, err := framer.ReadFrameForHeader(head)
		if mayWait || first {
			c.conn.SetReadDeadline(time.Time{})
		}
		c.locked(func() { err = c.receive(head, frame, maxFrameBytes-int(limited.N), err) })
		if err != nil {
			return err
		}
	}
}

func (c *http2Conn) checkIdle() {
	left := c.server.limits.idle - time.Since(c.idleSince)
	switch {
	case c.closed:
	case len(c.streams) > 0:
		c.idleTimer.Reset(c.server.limits.idle)
	case left > 0:
		c.idleTimer.Reset(left)
	default:
		c.goAway()
	}
}

func (c *http2Conn) sendGoAway(lastID uint32, code http2.ErrCode) {
	if !c.closed {
		c.finalID = min(c.finalID, lastID)
		c.framer.WriteGoAway(c.finalID, code, nil)
	}
}

// goAway stops accepting streams, and closes the connection once its open streams have finished.
func (c *http2Conn) goAway() {
	if !c.goingAway {
		c.goingAway = true
		c.sendGoAway(c.lastID, http2.ErrCodeNo)
	}
	if len(c.streams) == 0 {
		c.close()
	}
}

func (c *http2Conn) close() {
	if c.server.limits.allowStalls && !c.closed {
		c.conn.SetWriteDeadline(time.Now().Add(StallTimeout))
	}
	c.closed = true
	c.idleTimer.Stop()
	for _, s := range c.streams {
		s.close()
	}
	c.room.Broadcast()
}
