package httpserver

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// record returns a client's preface and frames.
func record(send func(*http2.Framer)) []byte {
	out := bytes.NewBufferString(http2.ClientPreface)
	f := http2.NewFramer(out, nil)
	f.AllowIllegalWrites = true
	f.WriteSettings()
	send(f)
	return out.Bytes()
}

func block(pairs ...string) []byte {
	var out bytes.Buffer
	encoder := hpack.NewEncoder(&out)
	for pair := range slices.Chunk(pairs, 2) {
		encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	return out.Bytes()
}

func open(f *http2.Framer, id uint32, path string, last bool, pairs ...string) {
	f.WriteHeaders(http2.HeadersFrameParam{StreamID: id, EndHeaders: true, EndStream: last,
		BlockFragment: block(append([]string{":method", "POST", ":scheme", "http", ":authority", "a", ":path", path}, pairs...)...)})
}

func lastHeaders(f *http2.Framer, pairs ...string) {
	f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndHeaders: true, EndStream: true, BlockFragment: block(pairs...)})
}

func withHeaders(pairs ...string) func(*http2.Framer) {
	return func(f *http2.Framer) { open(f, 1, "/", true, pairs...) }
}

// events describes the server's frames until it closes the connection.
func (p *peer) events() string {
	f := http2.NewFramer(nil, p.conn)
	f.ReadMetaHeaders = hpack.NewDecoder(headerTableSize, nil)
	var events []string
	for data := 0; ; {
		frame, err := f.ReadFrame()
		if err != nil {
			return strings.Join(append(events, fmt.Sprint(data, " bytes")), ", ")
		}
		switch frame := frame.(type) {
		case *http2.MetaHeadersFrame:
			events = append(events, frame.PseudoValue("status"))
			for _, field := range frame.RegularFields()[1:] {
				events = append(events, field.Value)
			}
			if frame.StreamEnded() {
				events = append(events, "end")
			}
		case *http2.DataFrame:
			data += len(frame.Data())
		case *http2.RSTStreamFrame:
			events = append(events, "reset "+frame.ErrCode.String())
		case *http2.GoAwayFrame:
			events = append(events, "away "+frame.ErrCode.String())
		}
	}
}

const maxHandlers = handlersPerStream * maxStreams

const malformed = "reset PROTOCOL_ERROR, away NO_ERROR"

// want is the beginning of the events.
var http2Cases = []struct {
	name, want string
	send       func(*http2.Framer)
}{
	{"cookies are joined", "200, a=1; b=2, end", withHeaders("cookie", "a=1", "cookie", "b=2")},
	{"line break in a value", malformed, withHeaders("a", "b\r\nc: d")},
	{"colon in a name", malformed, withHeaders("a: b", "c")},
	{"transfer-encoding", malformed, withHeaders("transfer-encoding", "chunked")},
	{"length without a body", malformed, withHeaders("content-length", "1")},
	{"another host", malformed, withHeaders("host", "b")},
	{"user in the authority", malformed, func(f *http2.Framer) {
		lastHeaders(f, ":method", "GET", ":scheme", "http", ":authority", "u@a", ":path", "/")
	}},
	{"CONNECT reaches the handler", "200, end", func(f *http2.Framer) { lastHeaders(f, ":method", "CONNECT", ":authority", "a:443") }},
	{"CONNECT with a path", malformed, func(f *http2.Framer) { lastHeaders(f, ":method", "CONNECT", ":authority", "a:443", ":path", "/") }},
	{"two paths", malformed, withHeaders(":path", "/")},
	{"headers that expand", "431", withHeaders(slices.Repeat([]string{"a", strings.Repeat("b", 3000)}, 1000)...)},
	{"absolute path", malformed, func(f *http2.Framer) { open(f, 1, "http://b/", true) }},
	{"even stream", "away PROTOCOL_ERROR", func(f *http2.Framer) { open(f, 2, "/", true) }},
	{"data before headers", "away PROTOCOL_ERROR", func(f *http2.Framer) { f.WriteData(1, true, nil) }},
	{"large frame", "away FRAME_SIZE_ERROR", func(f *http2.Framer) { f.WriteData(1, true, make([]byte, frameSize+1)) }},
	{"window overflow", "away FLOW_CONTROL_ERROR", func(f *http2.Framer) { f.WriteWindowUpdate(0, maxWindow) }},
	{"early answer", "200, end, reset NO_ERROR", func(f *http2.Framer) { open(f, 1, "/slow", false) }},
	{"window never opens", "200, reset CANCEL, away NO_ERROR, 65535 bytes", func(f *http2.Framer) { open(f, 1, "/large", true) }},
	{"settings open the window", "200, away NO_ERROR, 1048576 bytes", func(f *http2.Framer) {
		open(f, 1, "/large", true)
		f.WriteWindowUpdate(0, 1<<20)
		f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 1 << 20})
	}},
	{"padding and trailers", "200, away NO_ERROR, 1 bytes", func(f *http2.Framer) {
		open(f, 1, "/", false)
		f.WriteDataPadded(1, false, []byte("x"), make([]byte, 9))
		lastHeaders(f, "a", "b")
	}},
	{"long body", malformed, func(f *http2.Framer) {
		open(f, 1, "/", false, "content-length", "1")
		f.WriteData(1, false, []byte("xx"))
	}},
	{"short body", malformed, func(f *http2.Framer) {
		open(f, 1, "/", false, "content-length", "3")
		f.WriteData(1, true, []byte("xx"))
	}},
	{"data after the end", "reset STREAM_CLOSED", func(f *http2.Framer) {
		open(f, 1, "/wait", true)
		f.WriteData(1, true, []byte("x"))
	}},
	{"data beyond the window", "reset FLOW_CONTROL_ERROR", func(f *http2.Framer) {
		open(f, 1, "/wait", false)
		for range initialWindow/frameSize + 1 {
			f.WriteData(1, false, make([]byte, frameSize))
		}
	}},
	{"data after the client's reset", strings.Repeat("reset STREAM_CLOSED, ", 100) + "away NO_ERROR", func(f *http2.Framer) {
		for id := uint32(1); id < 200; id += 2 {
			open(f, id, "/wait", false)
			f.WriteData(id, false, make([]byte, frameSize))
			f.WriteRSTStream(id, http2.ErrCodeCancel)
			f.WriteData(id, false, make([]byte, frameSize))
		}
	}},
	{"frames cross the server's reset", malformed, func(f *http2.Framer) {
		open(f, 1, "/", false, "host", "b")
		f.WriteData(1, false, []byte("x"))
		lastHeaders(f, "a", "b")
	}},
	{"headers after the end", "reset STREAM_CLOSED", func(f *http2.Framer) {
		open(f, 1, "/wait", true)
		open(f, 1, "/", true)
	}},
	{"stream used twice", "away STREAM_CLOSED", func(f *http2.Framer) {
		open(f, 1, "/wait", false)
		f.WriteRSTStream(1, http2.ErrCodeCancel)
		open(f, 1, "/", true)
	}},
	{"falling stream ID", "away PROTOCOL_ERROR", func(f *http2.Framer) {
		open(f, 5, "/wait", true)
		open(f, 3, "/", true)
	}},
	{"priority depends on itself", "away PROTOCOL_ERROR", func(f *http2.Framer) { f.WritePriority(1, http2.PriorityParam{StreamDep: 1}) }},
	{"request depends on itself", malformed, func(f *http2.Framer) {
		f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, EndHeaders: true, EndStream: true, Priority: http2.PriorityParam{StreamDep: 1},
			BlockFragment: block(":method", "GET", ":scheme", "http", ":authority", "a", ":path", "/")})
	}},
	{"many heads that expand", "reset REFUSED_STREAM", func(f *http2.Framer) {
		for i := range uint32(maxStreams) {
			open(f, 2*i+1, "/slow", true, slices.Repeat([]string{"a", strings.Repeat("b", 3000)}, 20)...)
		}
	}},
	{"too many streams", "reset REFUSED_STREAM, 200", func(f *http2.Framer) {
		for i := range uint32(maxStreams + 1) {
			open(f, 2*i+1, "/slow", true)
		}
	}},
	{"endless CONTINUATION", "0 bytes", func(f *http2.Framer) {
		f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block(":method", "GET")})
		for i := range 20000 {
			f.WriteContinuation(1, i == 19999, nil)
		}
	}},
}

func TestHTTP2Framing(t *testing.T) {
	for _, c := range http2Cases {
		t.Run(c.name, func(t *testing.T) {
			connect(t, func(t *testing.T, p *peer) {
				go p.conn.Write(record(c.send))
				if got := p.events(); !strings.HasPrefix(got, c.want) {
					t.Errorf("got %.200q, want %.200q", got, c.want)
				}
			})
		})
	}
}

// curl drops an early answer, such as 413, if a reset follows at once. It ends its upload short of the stated length.
func TestHTTP2ClientMayEndItsUploadAfterTheAnswer(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		go p.conn.Write(record(func(f *http2.Framer) { open(f, 1, "/slow", false, "content-length", "100") }))
		time.AfterFunc(1500*time.Millisecond, func() { http2.NewFramer(p.conn, nil).WriteData(1, true, []byte("x")) })
		got := p.events()
		want := "200, end, away NO_ERROR, 0 bytes"
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestHTTP2Floods(t *testing.T) {
	for name, send := range map[string]func(f *http2.Framer, id uint32){
		"pings":        func(f *http2.Framer, _ uint32) { f.WritePing(false, [8]byte{}) },
		"settings":     func(f *http2.Framer, _ uint32) { f.WriteSettings() },
		"priorities":   func(f *http2.Framer, id uint32) { f.WritePriority(id, http2.PriorityParam{}) },
		"empty data":   func(f *http2.Framer, _ uint32) { f.WriteData(1, false, nil) },
		"tiny windows": func(f *http2.Framer, _ uint32) { f.WriteWindowUpdate(0, 1) },
		"windows of closed streams": func(f *http2.Framer, id uint32) {
			if id == 3 {
				f.WriteRSTStream(1, http2.ErrCodeCancel)
			}
			f.WriteWindowUpdate(1, frameSize)
		},
		"resets": func(f *http2.Framer, id uint32) {
			open(f, id, "/wait", true)
			f.WriteRSTStream(id, http2.ErrCodeCancel)
		},
		"provoked resets": func(f *http2.Framer, id uint32) {
			open(f, id, "/wait", true)
			f.WriteWindowUpdate(id, 0)
		},
	} {
		connect(t, func(t *testing.T, p *peer) {
			go p.conn.Write(record(func(f *http2.Framer) {
				open(f, 1, "/wait", false)
				for i := range uint32(2 * maxDebt) {
					send(f, 2*i+3)
				}
			}))
			if got := p.events(); !strings.Contains(got, "away ENHANCE_YOUR_CALM") || p.handled.Load() > maxHandlers {
				t.Errorf("%s: %d handlers ran, and the client got %.200q", name, p.handled.Load(), got)
			}
		})
	}
}

func TestHTTP2DrainAnswersStreamsOnTheirWay(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		go func() {
			p.conn.Write(record(func(*http2.Framer) {}))
			for i, step := range []func(){p.server.Drain, p.server.CloseIdle} {
				step()
				synctest.Wait()
				open(http2.NewFramer(p.conn, nil), uint32(2*i+1), "/slow", true)
				synctest.Wait()
			}
		}()
		got := p.events()
		want := "away NO_ERROR, away NO_ERROR, reset REFUSED_STREAM, 200, end, 0 bytes"
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// halfOpen is a connection whose client never notices the server's end, as a sleeping phone does.
type halfOpen struct{ net.Conn }

func (halfOpen) CloseWrite() error { return nil }

func TestHTTP2SleepingClientDoesNotHoldUpTheClose(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		client, server := net.Pipe()
		go io.Copy(io.Discard, client)
		go client.Write(record(withHeaders()))
		time.AfterFunc(time.Minute, p.server.CloseIdle)
		start := time.Now()
		p.server.Serve(halfOpen{server}, answer)
		if time.Since(start) > time.Minute+time.Second {
			t.Errorf("closed after %s", time.Since(start))
		}
	})
}
