package httpserver

import (
	"context"
	"errors"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
)

const (
	errProtocol    = http2.ConnectionError(http2.ErrCodeProtocol)
	errFlowControl = http2.ConnectionError(http2.ErrCodeFlowControl)
)

// receive handles a frame, or the parser's error for it. size includes the CONTINUATION frames. If receive returns an error,
// the connection is closed.
func (c *http2Conn) receive(head http2.FrameHeader, frame http2.Frame, size int, err error) error {
	for c.out.len() > 4*flushAt && !c.closed { // a client that does not read gets no more replies
		c.flush()
		c.room.Wait()
	}
	if c.closed {
		return http2.ConnectionError(http2.ErrCodeNo)
	}
	// A StreamError normally resets only its stream, once the stream ID has been checked below. Any other error is fatal.
	malformed, onlyStream := errors.AsType[http2.StreamError](err)
	if err != nil && !onlyStream {
		return err
	}
	id := head.StreamID
	opens := false
	switch head.Type {
	case http2.FrameHeaders:
		if id%2 == 0 {
			return errProtocol
		}
		if id > c.lastID+2 {
			c.skippedID = id - 2
		}
		opens = id > c.lastID
		c.lastID = max(id, c.lastID)
	case http2.FrameData, http2.FrameRSTStream, http2.FrameWindowUpdate:
		serverInitiated := id != 0 && id%2 == 0 // this server never opens a stream
		if id > c.lastID || serverInitiated {
			return errProtocol
		}
	}
	if err != nil {
		if head.Type == http2.FrameHeaders && malformed.Cause == nil {
			return errProtocol // the block was not decoded, so the compression's state is lost
		}
		return c.refuse(id, malformed.Code)
	}
	// The replies below only go into a buffer, so their errors are not checked. writeLoop handles a broken connection.
	s := c.streams[id]
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		if opens {
			return c.open(f, size)
		}
		return c.receiveTrailers(s, f)
	case *http2.PriorityFrame:
		if f.StreamDep == id {
			return errProtocol // the stream may be idle, and then cannot be reset
		}
	case *http2.DataFrame:
		return c.receiveData(s, f)
	case *http2.WindowUpdateFrame:
		return c.receiveWindow(s, f)
	case *http2.SettingsFrame:
		if !f.IsAck() {
			if err := f.ForeachSetting(c.applySetting); err != nil {
				return err
			}
			c.framer.WriteSettingsAck()
		}
	case *http2.PingFrame:
		if !f.IsAck() {
			c.answerPing(f.Data)
		}
	case *http2.RSTStreamFrame:
		if s != nil {
			s.close()
			if time.Since(s.opened) >= giveUpAge {
				c.credit.earn(2) // for the reset, and for the PING that Go's client adds
			}
		}
	case *http2.GoAwayFrame:
		c.goAway()
	case *http2.PushPromiseFrame:
		return errProtocol
	}
	return c.credit.spend()
}

// refuse resets a stream because of a client's error. It costs as much credit as a reset by the client.
func (c *http2Conn) refuse(id uint32, code http2.ErrCode) error {
	c.sendReset(id, code)
	if s := c.streams[id]; s != nil {
		s.close()
	}
	return c.credit.spend()
}

func (c *http2Conn) sendReset(id uint32, code http2.ErrCode) {
	c.resetID = max(c.resetID, id)
	c.framer.WriteRSTStream(id, code)
}

// receiveTrailers validates and drops a HEADERS frame that does not open a stream. s is nil if the stream is closed.
func (c *http2Conn) receiveTrailers(s *stream, f *http2.MetaHeadersFrame) error {
	switch id := f.StreamID; {
	case s == nil && id <= c.resetID: // the frame may have crossed the reset
		return c.credit.spend()
	case s == nil && id <= c.skippedID:
		return errProtocol
	case s == nil:
		return http2.ConnectionError(http2.ErrCodeStreamClosed)
	case !s.bodyEnded && (!f.StreamEnded() || len(f.PseudoFields()) > 0):
		return c.refuse(id, http2.ErrCodeProtocol)
	}
	return s.receive(nil, true)
}

func (c *http2Conn) receiveData(s *stream, f *http2.DataFrame) error {
	size := int(f.Length)
	c.unrefunded += size
	if c.unrefunded > c.fullWindow() {
		return errFlowControl
	}
	defer c.refund() // by then the data is either buffered or discarded
	if len(f.Data()) == 0 && (s == nil || !f.StreamEnded()) {
		if err := c.credit.spend(); err != nil {
			return err
		}
	}
	if s == nil {
		if f.StreamID <= c.resetID { // the frame may have crossed the reset
			return nil
		}
		return c.refuse(f.StreamID, http2.ErrCodeStreamClosed)
	}
	s.receiveWindow -= size
	if s.receiveWindow < 0 && !s.bodyEnded {
		return c.refuse(s.id, http2.ErrCodeFlowControl)
	}
	s.consumed(size - len(f.Data())) // the padding
	return s.receive(f.Data(), f.StreamEnded())
}

func (c *http2Conn) receiveWindow(s *stream, f *http2.WindowUpdateFrame) error {
	if f.StreamID == 0 {
		c.sendWindow += int64(f.Increment)
		if c.sendWindow > maxWindow {
			return errFlowControl
		}
		if c.sendWindow == int64(f.Increment) { // the window was used up
			for _, s := range c.streams {
				s.changed.Broadcast()
			}
		}
	} else if s != nil {
		s.sendWindow += int64(f.Increment)
		if s.sendWindow > maxWindow {
			return c.refuse(s.id, http2.ErrCodeFlowControl)
		}
		s.changed.Broadcast()
	}
	if f.Increment < tinyWindow || f.StreamID != 0 && s == nil {
		return c.credit.spendUpdate(f.Increment)
	}
	return nil
}

func (c *http2Conn) applySetting(setting http2.Setting) error {
	if err := setting.Valid(); err != nil {
		return err
	}
	switch setting.ID {
	case http2.SettingHeaderTableSize:
		c.encoder.SetMaxDynamicTableSize(setting.Val)
	case http2.SettingInitialWindowSize:
		for _, s := range c.streams {
			s.sendWindow += int64(setting.Val) - c.initialSendWindow
			if s.sendWindow > maxWindow {
				return errFlowControl
			}
			s.changed.Broadcast()
		}
		c.initialSendWindow = int64(setting.Val)
	}
	return c.credit.spend()
}

func (c *http2Conn) open(f *http2.MetaHeadersFrame, size int) error {
	decoded := 0
	for _, field := range f.Fields {
		decoded += int(field.Size())
	}
	inflated := decoded > 2*size+inflatedBy
	mustWait := c.handlers >= handlersPerStream*c.server.limits.streams
	tooManyStreams := len(c.streams) >= c.server.limits.streams
	noRoomForInflated := inflated && (mustWait || c.inflated >= maxInflated)
	if c.goingAway || tooManyStreams || noRoomForInflated {
		return c.refuse(f.StreamID, http2.ErrCodeRefusedStream)
	}
	s := &stream{
		conn:          c,
		id:            f.StreamID,
		handler:       c.handler,
		opened:        time.Now(),
		inflated:      inflated,
		sendWindow:    c.initialSendWindow,
		receiveWindow: initialWindow,
		bodyEnded:     f.StreamEnded(),
		expected:      -1,
	}
	if f.Truncated {
		s.handler = rejectLargeHead
	} else if f.Priority.StreamDep == s.id || !s.parseRequest(f) {
		return c.refuse(s.id, http2.ErrCodeProtocol)
	}
	s.changed.L = &c.mu
	s.ctx, s.cancel = context.WithCancel(c.ctx)
	c.streams[s.id] = s
	if inflated {
		c.inflated++
	}
	if mustWait {
		c.waiting = append(c.waiting, s)
	} else {
		c.handlers++
		c.server.start(s)
	}
	return nil
}

// endHandler passes the slot of a handler that has returned to the stream that has waited longest.
func (c *http2Conn) endHandler(s *stream) {
	if s.inflated {
		c.inflated--
	}
	if len(c.waiting) == 0 {
		c.handlers--
		return
	}
	c.server.start(c.waiting[0])
	c.waiting = slices.Delete(c.waiting, 0, 1)
}

func rejectLargeHead(_ context.Context, w Writer, _ *http.Request) {
	w.WriteHead(http.StatusRequestHeaderFieldsTooLarge, nil)
	w.End(nil)
}

// parseRequest reports whether the headers are well-formed by RFC 9113, section 8.
func (s *stream) parseRequest(f *http2.MetaHeadersFrame) bool {
	fields := f.RegularFields()
	h := make(http.Header, len(fields))
	values := make([]string, len(fields))
	for i, field := range fields {
		name, common := s.conn.server.canonical[field.Name]
		if !common {
			name = http.CanonicalHeaderKey(field.Name)
		}
		if connectionSpecific(name) || name == "Te" && !strings.EqualFold(field.Value, "trailers") {
			return false
		}
		values[i] = textproto.TrimString(field.Value)
		if h[name] == nil {
			h[name] = values[i : i+1 : i+1]
		} else {
			h[name] = append(h[name], values[i])
		}
	}
	if cookies := h["Cookie"]; len(cookies) > 1 {
		h.Set("Cookie", strings.Join(cookies, "; "))
	}
	r := &s.request
	r.Proto = "HTTP/2.0"
	r.ProtoMajor = 2
	r.Header = h
	r.Body = s
	r.Method = f.PseudoValue("method")
	r.Host = f.PseudoValue("authority")
	r.RequestURI = f.PseudoValue("path")
	if hosts := h["Host"]; hosts != nil {
		if len(hosts) > 1 || r.Host != "" && !strings.EqualFold(r.Host, hosts[0]) {
			return false
		}
		r.Host = hosts[0]
		delete(h, "Host")
	}
	if lengths := h["Content-Length"]; lengths != nil {
		length, err := strconv.ParseUint(lengths[0], 10, 63)
		if err != nil || len(lengths) > 1 || s.bodyEnded && length > 0 {
			return false
		}
		s.expected = int64(length)
	}
	if !s.bodyEnded {
		r.ContentLength = s.expected
		s.owesContinue = expectsContinue(h)
	}
	scheme := f.PseudoValue("scheme")
	if r.Method == "" || r.Host == "" || !httpguts.ValidHostHeader(r.Host) || f.PseudoValue("protocol") != "" {
		return false
	}
	if r.Method == http.MethodConnect {
		wellFormed := scheme == "" && r.RequestURI == "" && f.PseudoValue("authority") != ""
		r.URL = &url.URL{Host: r.Host}
		r.RequestURI = r.Host
		return wellFormed
	}
	var err error
	r.URL, err = url.ParseRequestURI(r.RequestURI)
	return err == nil && r.URL.Scheme == "" && (scheme == "https" || scheme == "http")
}
