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
	// maxHandlers also counts the handlers of streams that the client has reset.
	maxHandlers  = 2 * maxStreams
	frameSize    = 16 << 10
	streamWindow = 256 << 10
	connWindow   = 1 << 20 // the most of clients' bodies that one connection holds
	// maxHeadBytes bounds the decoded heads of one connection's handlers. Compression lets few bytes stand for a large head.
	maxHeadBytes = 2 << 20
	refundAt     = 32 << 10
	uploadGrace  = time.Second // after an early answer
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
	conn    net.Conn
	handler Handler
	wake    chan struct{} // for the writing goroutine

	mu        sync.Mutex // also guards the streams
	room      sync.Cond  // out has shrunk, a send window has grown, or a stream was closed
	out       output
	framer    *http2.Framer // writes to out
	encoder   *hpack.Encoder
	block     bytes.Buffer // of the encoder
	streams   map[uint32]*stream
	handlers  int
	headBytes int
	lastID    uint32
	skippedID uint32 // the highest ID below lastID that the client has not used
	resetID   uint32 // of the highest stream that the server has reset
	finalID   uint32 // of the last GOAWAY
	idleSince time.Time
	idleTimer *time.Timer
	credit    credit

	sendWindow, newSendWindow int64 // of the connection, and of a new stream
	dataSent                  int64
	inflow                    inflow
	goingAway                 bool // new streams are refused
	closed                    bool // nothing more is put into out
}

// inflow counts the bytes of a receive window that the client has not got back.
type inflow struct{ taken, consumed int }

func serveHTTP2(s *Server, conn net.Conn, reader *bufio.Reader, handler Handler) {
	c := &http2Conn{
		server: s, conn: conn, handler: handler, wake: make(chan struct{}, 1), streams: map[uint32]*stream{},
		idleSince: time.Now(), finalID: maxStreamID, sendWindow: initialWindow, newSendWindow: initialWindow,
	}
	c.room.L, c.framer, c.encoder = &c.mu, http2.NewFramer(&c.out, nil), hpack.NewEncoder(&c.block)
	c.locked(func() {
		c.framer.WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: maxStreams},
			http2.Setting{ID: http2.SettingInitialWindowSize, Val: streamWindow}, http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: MaxHeaderBytes})
		c.framer.WriteWindowUpdate(0, connWindow-initialWindow)
		c.idleTimer = time.AfterFunc(idleTimeout, func() { c.locked(c.checkIdle) })
	})
	defer context.AfterFunc(s.draining, func() { c.locked(func() { c.sendGoAway(maxStreamID, http2.ErrCodeNo) }) })()
	defer context.AfterFunc(s.closing, func() { c.locked(c.goAway) })()
	done := make(chan struct{})
	defer close(done)
	defer c.locked(c.close)
	go c.writeLoop(done)

	err := c.readLoop(reader)
	if errors.Is(err, http2.ErrFrameTooLarge) {
		err = http2.ConnectionError(http2.ErrCodeFrameSize)
	}
	if code, ok := errors.AsType[http2.ConnectionError](err); ok {
		c.locked(func() {
			c.sendGoAway(c.lastID, http2.ErrCode(code))
			c.close()
		})
		io.CopyN(io.Discard, reader, 2*connWindow) // until the client or writeLoop closes
	}
}

// locked runs f under the lock, and sends the frames that f wrote.
func (c *http2Conn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	c.flush()
}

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
	for closed := false; !closed; {
		<-c.wake
		runtime.Gosched() // handlers that are ready add their frames
		c.mu.Lock()
		out, idleSince := c.out, c.idleSince
		c.out, closed = output{}, c.closed
		c.room.Broadcast()
		c.mu.Unlock()
		if out.sendTo(c.conn) != nil {
			c.locked(c.close)
			return
		}
		if !idleSince.Equal(seen) {
			seen, lastUse = idleSince, time.Now()
		}
	}
	CloseWrite(c.conn)
	select {
	case <-readerDone:
	case <-time.After(max(lingerTimeout-time.Since(lastUse), minLinger)):
	}
}

func (c *http2Conn) readLoop(reader *bufio.Reader) error {
	c.conn.SetReadDeadline(time.Now().Add(HeaderTimeout))
	preface, err := reader.Peek(len(http2.ClientPreface))
	if err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return errProtocol
	}
	reader.Discard(len(preface))
	limited := &io.LimitedReader{R: reader}
	framer := http2.NewFramer(nil, limited)
	framer.ReadMetaHeaders, framer.MaxHeaderListSize = hpack.NewDecoder(headerTableSize, nil), MaxHeaderBytes
	framer.SetMaxReadFrameSize(frameSize)
	framer.SetReuseFrames()
	for first := true; ; first = false {
		limited.N = 2 * MaxHeaderBytes // ends a row of empty CONTINUATION frames
		head, err := framer.ReadFrameHeader()
		if err != nil {
			return err
		}
		if first && head.Type != http2.FrameSettings {
			return errProtocol
		}
		mayWait := head.Type == http2.FrameHeaders && (!head.Flags.Has(http2.FlagHeadersEndHeaders) || int(head.Length) > reader.Buffered())
		if mayWait {
			c.conn.SetReadDeadline(time.Now().Add(HeaderTimeout))
		}
		frame, err := framer.ReadFrameForHeader(head)
		if mayWait || first {
			c.conn.SetReadDeadline(time.Time{})
		}
		c.locked(func() { err = c.receive(head, frame, err) })
		if err != nil {
			return err
		}
	}
}

func (c *http2Conn) checkIdle() {
	switch left := idleTimeout - time.Since(c.idleSince); {
	case c.closed:
	case len(c.streams) > 0:
		c.idleTimer.Reset(idleTimeout)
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

// goAway closes the connection after its open streams.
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
	c.closed = true
	c.idleTimer.Stop()
	for _, s := range c.streams {
		s.close()
	}
	c.room.Broadcast()
}

// refund gives consumed bytes of a receive window back, in batches.
func (c *http2Conn) refund(id uint32, flow *inflow, n int) {
	if flow.consumed += n; flow.consumed >= refundAt && !c.closed {
		c.framer.WriteWindowUpdate(id, uint32(flow.consumed))
		*flow = inflow{taken: flow.taken - flow.consumed}
	}
}

// credit limits the frames that cause work and bring no request forward, such as resets and pings. Time and the frames
// of answers pay the debt off.
type credit struct {
	debt float64
	at   time.Time
}

const (
	maxDebt         = 1000
	creditPerSecond = 100
	creditPerFrame  = 4
)

func (c *credit) earn() { c.debt = max(c.debt-creditPerFrame, 0) }

func (c *credit) spend() error {
	now := time.Now()
	if c.debt, c.at = max(c.debt-now.Sub(c.at).Seconds()*creditPerSecond, 0)+1, now; c.debt > maxDebt {
		return http2.ConnectionError(http2.ErrCodeEnhanceYourCalm)
	}
	return nil
}
