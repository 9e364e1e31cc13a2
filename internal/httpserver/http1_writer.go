package httpserver

import (
	"io"
	"net"
	"net/http"
	"strconv"
	"time"
)

// flushAt is the amount of output that is sent without waiting for Flush.
const flushAt = 64 << 10

type http1Writer struct {
	conn     *http1Conn
	method   string
	isHTTP11 bool // the client speaks HTTP/1.1, not HTTP/1.0

	out              output
	hasBody, chunked bool
	remaining        int64 // -1 without a length
	closeAfter       bool
	ended            bool // the whole response was sent
	err              error
}

func (w *http1Writer) line(parts ...string) {
	b := w.out.open()
	for _, part := range parts {
		b.WriteString(part)
	}
	b.WriteString("\r\n")
}

func (w *http1Writer) field(name, value string) {
	if name != "Content-Length" {
		w.line(name, ": ", value)
	}
}

// WriteHead only buffers the head, so a broken connection shows up when the buffer is flushed.
func (w *http1Writer) WriteHead(status int, header http.Header) {
	w.conn.settleContinue(false)
	w.line("HTTP/1.1 ", strconv.Itoa(status), " ", http.StatusText(status))
	eachField(header, w.field)
	if _, set := header["Date"]; !set {
		w.field("Date", date())
	}
	w.hasBody = HasBody(w.method, status)
	w.remaining = -1
	if values := header["Content-Length"]; len(values) == 1 && status != http.StatusNoContent {
		// A malformed Content-Length is dropped, and the length counts as unknown.
		if length, err := strconv.ParseUint(values[0], 10, 63); err == nil {
			w.line("Content-Length: ", values[0])
			w.remaining = int64(length)
		}
	}
	unknownLength := w.hasBody && w.remaining < 0
	w.chunked = unknownLength && w.isHTTP11
	if w.chunked {
		w.line("Transfer-Encoding: chunked")
	}

	// The rest of an unread request body must never be parsed as the next request.
	bodyUnread := !w.conn.bodyEnded.Load()
	// HTTP/1.0 has no chunks, so only closing the connection can mark the end of such a response.
	endsByClosing := unknownLength && !w.isHTTP11
	w.closeAfter = w.closeAfter || bodyUnread || endsByClosing || asksToClose(header) || w.conn.server.draining.Err() != nil
	if w.closeAfter {
		w.line("Connection: close")
	} else if !w.isHTTP11 {
		w.line("Connection: keep-alive")
	}
	w.line()
}

// Write buffers p, and only the flush of a full buffer touches the network. Once w.err is set, every call returns it.
func (w *http1Writer) Write(p []byte) (int, error) {
	switch {
	case w.err != nil || len(p) == 0 || !w.hasBody:
		return len(p), w.err
	case w.chunked:
		w.line(strconv.FormatInt(int64(len(p)), 16))
	case w.remaining >= int64(len(p)):
		w.remaining -= int64(len(p))
	case w.remaining >= 0:
		w.err = http.ErrContentLength
		return 0, w.err
	}
	w.out.Write(p) // like w.line, this only appends to memory and cannot fail
	if w.chunked {
		w.line()
	}
	if w.out.len() >= flushAt {
		return len(p), w.Flush()
	}
	return len(p), nil
}

// Flush sends the buffered output. After a failure it sends nothing more, and keeps returning that error.
func (w *http1Writer) Flush() error {
	if w.err == nil {
		w.err = w.out.sendTo(w.conn.conn)
	}
	return w.err
}

func (w *http1Writer) End(trailer http.Header) {
	if w.chunked {
		w.line("0")
		eachField(trailer, w.field)
		w.line()
	}
	w.ended = w.Flush() == nil && (!w.hasBody || w.remaining <= 0)
}

func (w *http1Writer) Spellings() []string { return w.conn.spellings }

func (w *http1Writer) Upgrade(protocol string, header http.Header) (net.Conn, io.Reader, error) {
	w.conn.stopWatching()
	w.line("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ", protocol)
	eachField(header, w.field)
	w.line()
	err := w.Flush()
	w.conn.conn.SetDeadline(time.Time{})
	return w.conn.conn, w.conn.reader, err
}
