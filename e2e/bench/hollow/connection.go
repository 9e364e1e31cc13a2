package hollow

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// The windows and the frame size are those of net/http's client, which real agents use.
const (
	streamWindow     = 4 << 20
	connectionWindow = 1 << 30
	maxFrame         = 1 << 20
)

// pingAfter is how long a connection of Holt's agents may be silent.
const pingAfter = time.Second

// connection is one agent's. It speaks HTTP/2 by frames, because net/http's client would take more of the shared cores than
// the server does.
type connection struct {
	*Agents
	node    string
	conn    net.Conn
	streams map[uint32]*stream
	unread  uint32 // bytes that the connection's window has not got back
	next    uint32 // the next stream's number
	block   bytes.Buffer
	headers *hpack.Encoder

	mu     sync.Mutex // guards the framer's writes
	framer *http2.Framer
}

// stream is one watch.
type stream struct {
	path   string
	unread uint32
}

// dial connects, and returns when all watches are answered.
func (a *Agents) dial(ctx context.Context, node, revision string) (*connection, error) {
	config := a.TLS.Clone()
	config.NextProtos = []string{http2.NextProtoTLS}
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", a.host())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c := &connection{Agents: a, node: node, conn: conn, streams: map[uint32]*stream{}, next: 1, framer: http2.NewFramer(conn, conn)}
	c.headers = hpack.NewEncoder(&c.block)
	c.framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.framer.SetReuseFrames()
	_, err = io.WriteString(conn, http2.ClientPreface)
	err = errors.Join(err, c.framer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: streamWindow},
		http2.Setting{ID: http2.SettingMaxFrameSize, Val: maxFrame}), c.framer.WriteWindowUpdate(0, connectionWindow))
	paths := watchesOf(node, a.Holt)
	for _, path := range paths {
		err = errors.Join(err, c.watch(path, revision))
	}
	for answered := 0; err == nil && answered < len(paths); {
		var frame http2.Frame
		frame, err = c.read(ctx)
		if err == nil && frame.Header().Type == http2.FrameHeaders {
			answered++
		}
	}
	return c, err
}

func (a *Agents) host() string { return strings.TrimPrefix(a.API, "https://") }

func (c *connection) watch(path, revision string) error {
	user := "system:node:" + c.node
	if !c.Holt && strings.HasPrefix(path, slicesPath) { // a kubelet may not read them
		user = "system:kube-proxy"
	}
	c.block.Reset()
	for _, field := range [][2]string{{":method", "GET"}, {":scheme", "https"}, {":authority", c.host()},
		{":path", path + "&watch=1&allowWatchBookmarks=true&resourceVersion=" + revision},
		{"accept-encoding", "gzip"}, {"impersonate-user", user}, {"impersonate-group", "system:nodes"}} {
		_ = c.headers.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]}) // into a buffer
	}
	id := c.next
	c.streams[id] = &stream{path: path}
	c.next = id + 2
	return c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: c.block.Bytes(), EndHeaders: true, EndStream: true})
}

// hold reads until the connection ends.
func (c *connection) hold(ctx context.Context) error {
	silence := time.AfterFunc(pingAfter, func() {
		if c.Holt {
			c.mu.Lock()
			defer c.mu.Unlock()
			_ = c.framer.WritePing(false, [8]byte{}) // the read fails too
		}
	})
	defer silence.Stop()
	for {
		if _, err := c.read(ctx); err != nil {
			return err
		}
		silence.Reset(pingAfter)
	}
}

// read takes one frame and answers it. A watch that ends is opened again.
func (c *connection) read(ctx context.Context) (http2.Frame, error) {
	frame, err := c.framer.ReadFrame()
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	id := frame.Header().StreamID
	ended := false
	s := c.streams[id]
	switch f := frame.(type) {
	case *http2.SettingsFrame:
		if !f.IsAck() {
			err = c.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			err = c.framer.WritePing(true, f.Data)
		}
	case *http2.MetaHeadersFrame:
		if status := f.PseudoValue("status"); s != nil && status != "200" {
			err = fmt.Errorf("watch %s: status %s", s.path, status)
		}
	case *http2.DataFrame:
		err = c.refill(0, &c.unread, f.Length)
		ended = f.StreamEnded()
		if s != nil && !ended {
			err = errors.Join(err, c.refill(id, &s.unread, f.Length))
		}
	case *http2.RSTStreamFrame:
		ended = true
	}
	if err != nil || !ended || s == nil {
		return frame, err
	}
	delete(c.streams, id)
	if s.path != sitesPath {
		c.resumed.Add(1)
	}
	revision, err := c.revision(ctx)
	if err != nil {
		return nil, err
	}
	return frame, c.watch(s.path, revision)
}

// refill gives bytes back to a window. net/http's client does that for each 4 KiB that were read.
func (c *connection) refill(id uint32, unread *uint32, n uint32) error {
	*unread += n
	if *unread < 4<<10 {
		return nil
	}
	n = *unread
	*unread = 0
	return c.framer.WriteWindowUpdate(id, n)
}
