//lint:file-ignore SA1019 the test compares with this library's own server

package httpserver

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/holt-project/holt/internal/testkit"
)

// This file sends the same frames to Holt's server and to that of golang.org/x/net/http2, one frame at a time. After each
// frame it compares what the handlers and the clients have seen. http2_differences_test.go lists what may differ.

// seeds returns the frames of http2Cases, frames that randomFrames seldom finds, and so many random connections.
func seeds(random uint64) (all [][]byte) {
	add := func(send func(*http2.Framer)) { all = append(all, record(send)[len(record(func(*http2.Framer) {})):]) }
	for _, c := range http2Cases {
		add(c.send)
	}
	add(withHeaders("te", "Trailers"))
	add(func(f *http2.Framer) { f.WriteWindowUpdate(1, 0) })
	add(func(f *http2.Framer) { f.WriteSettings(http2.Setting{ID: http2.SettingNoRFC7540Priorities, Val: 2}) })
	add(func(f *http2.Framer) { f.WriteRawFrame(http2.FrameWindowUpdate, 0, 1, nil) })
	add(func(f *http2.Framer) { f.WriteRawFrame(http2.FrameHeaders, http2.FlagHeadersPadded, 1, []byte{1}) })
	add(func(f *http2.Framer) {
		open(f, 1, "/", false, "trailer", "a")
		lastHeaders(f, "host", "b")
	})
	for _, pairs := range [][]string{nil, slices.Repeat([]string{"a", strings.Repeat("b", 1000)}, 20)} {
		add(func(f *http2.Framer) {
			for i := range uint32(maxStreams + 1) {
				open(f, 2*i+1, "/wait", true, pairs...)
			}
		})
	}
	for seed := range random {
		all = append(all, randomFrames(seed))
	}
	return all
}

func FuzzHTTP2AgreesWithLibrary(f *testing.F) {
	for _, frames := range seeds(20) {
		f.Add(frames)
	}
	f.Fuzz(func(t *testing.T, frames []byte) { compare(t, frames, map[string]bool{}) })
}

// Each allowed difference must occur, so that the list holds nothing that the servers agree on.
func TestHTTP2AgreesWithLibrary(t *testing.T) {
	testkit.WithoutRace(t)
	seen := map[string]bool{}
	for _, frames := range seeds(700) {
		compare(t, frames, seen)
	}
	for _, d := range differences {
		if !seen[d.reason] {
			t.Errorf("no frame showed the difference %q", d.reason)
		}
	}
}

// subject is a server with its client.
type subject struct {
	conn   net.Conn
	frames chan []byte
	mu     sync.Mutex
	events []string
	data   map[uint32][]byte
}

func (s *subject) note(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.events = append(s.events, fmt.Sprintf(format, args...))
}

// take returns the events since the last call. They are sorted, and DATA is joined, because the servers may order and
// split their frames in any way.
func (s *subject) take() events {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.events
	for id, data := range s.data {
		all = append(all, fmt.Sprintf("data %d %s", id, digest(data)))
	}
	s.events = nil
	s.data = map[uint32][]byte{}
	slices.Sort(all)
	return all
}

func digest(data []byte) string { return fmt.Sprintf("%d:%x", len(data), crc32.ChecksumIEEE(data)) }

func startSubject(serve func(*subject, net.Conn)) *subject {
	client, server := net.Pipe()
	s := &subject{conn: client, frames: make(chan []byte, maxSteps+1), data: map[uint32][]byte{}}
	go serve(s, server)
	go s.listen()
	go func() {
		for frame := range s.frames {
			client.Write(frame)
		}
	}()
	return s
}

func (s *subject) stop() {
	close(s.frames)
	s.conn.Close()
}

// listen notes the server's frames, except for its settings and windows, which are its own choice.
func (s *subject) listen() {
	f := http2.NewFramer(nil, s.conn)
	f.ReadMetaHeaders = hpack.NewDecoder(headerTableSize, nil)
	for {
		frame, err := f.ReadFrame()
		if err == io.EOF || err == io.ErrClosedPipe {
			return
		} else if err != nil {
			s.note("unreadable: %v", err)
			return
		}
		head := frame.Header()
		switch frame := frame.(type) {
		case *http2.MetaHeadersFrame:
			s.note("status %d %s", head.StreamID, frame.PseudoValue("status"))
		case *http2.DataFrame:
			s.mu.Lock()
			if len(frame.Data()) > 0 {
				s.data[head.StreamID] = append(s.data[head.StreamID], frame.Data()...)
			}
			s.mu.Unlock()
		case *http2.RSTStreamFrame:
			s.note("reset %d %s", head.StreamID, frame.ErrCode)
		case *http2.GoAwayFrame:
			s.note("away 0 %s", frame.ErrCode)
		case *http2.PingFrame:
			s.note("ping 0 %x", frame.Data)
		case *http2.SettingsFrame:
			if frame.IsAck() {
				s.note("settings 0 ack")
			}
		}
		if ender, ok := frame.(interface{ StreamEnded() bool }); ok && ender.StreamEnded() {
			s.note("end %d", head.StreamID)
		}
	}
}

// handle is the handler of both servers. It notes the request, and returns the body of the answer if there is to be one.
func (s *subject) handle(ctx context.Context, r *http.Request) (answer []byte, ok bool) {
	// RFC 9113 leaves open how an application sees a request. The library takes these two fields out of the head.
	header := r.Header.Clone()
	header.Del("Trailer")
	if expectsContinue(header) {
		header.Del("Expect")
	}
	name := fmt.Sprintf("%q %q %q", r.Method, r.Host, r.RequestURI)
	s.note("request %s %q %d %q", name, r.URL, r.ContentLength, header)
	switch r.URL.Path {
	case "/wait":
		<-ctx.Done()
		s.note("canceled %s", name)
		return nil, false
	case "/slow":
		return nil, true // before the body
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		s.note("broken %s", name)
		return nil, false
	}
	s.note("body %s %s", name, digest(body))
	if r.URL.Path == "/large" {
		body = bytes.Repeat([]byte("large"), 14_000)
	}
	return body, true
}

func serveOurs(s *subject, conn net.Conn) {
	server := New(slog.New(slog.NewTextHandler(s, nil)))
	defer server.CloseIdle()
	server.Serve(conn, func(ctx context.Context, w Writer, r *http.Request) {
		if body, ok := s.handle(ctx, r); ok {
			w.WriteHead(http.StatusOK, nil)
			w.Write(body)
			w.End(nil)
		}
	})
}

// Write takes the log of Holt's server, which holds only panics.
func (s *subject) Write(line []byte) (int, error) {
	s.note("panic %s", line)
	return len(line), nil
}

func serveLibrary(s *subject, conn net.Conn) {
	server := &http2.Server{MaxConcurrentStreams: maxStreams, MaxReadFrameSize: frameSize,
		MaxUploadBufferPerStream: initialWindow, MaxUploadBufferPerConnection: connWindow}
	// The library adds 320 bytes to the limit.
	base := &http.Server{MaxHeaderBytes: MaxHeaderBytes - 320, ErrorLog: log.New(io.Discard, "", 0)}
	http2.ConfigureServer(base, server) // or it would share channels between bubbles of synctest
	server.ServeConn(conn, &http2.ServeConnOpts{BaseConfig: base, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := s.handle(r.Context(), r)
		if !ok {
			panic(http.ErrAbortHandler)
		}
		w.Write(body)
	})})
}

// maxSteps stays below maxDebt.
const maxSteps = 300

// compare notes the allowed differences in seen.
func compare(t *testing.T, frames []byte, seen map[string]bool) {
	synctest.Test(t, func(t *testing.T) {
		ours := startSubject(serveOurs)
		library := startSubject(serveLibrary)
		defer time.Sleep(time.Hour)
		defer ours.stop()
		defer library.stop()
		send := func(data []byte) {
			ours.frames <- data
			library.frames <- data
			synctest.Wait()
		}
		synctest.Wait()
		// Streams would share a small window of the connection in any order.
		send(record(func(f *http2.Framer) {
			f.WriteSettingsAck()
			f.WriteWindowUpdate(0, 1<<30)
		}))
		ours.take()
		library.take()

		rest := bytes.NewBuffer(frames)
		parser := http2.NewFramer(nil, rest)
		parser.ReadMetaHeaders = hpack.NewDecoder(headerTableSize, nil)
		parser.MaxHeaderListSize = MaxHeaderBytes
		parser.SetMaxReadFrameSize(frameSize)
		s := step{streams: map[uint32]streamState{}}
		start := time.Now()
		var history strings.Builder
		for i := 0; i < maxSteps && time.Since(start) < StallTimeout-uploadGrace; i++ {
			unsent := rest.Bytes()
			s.head, s.err = parser.ReadFrameHeader()
			if s.err == nil {
				s.frame, s.err = parser.ReadFrameForHeader(s.head)
			} else {
				s.frame = nil
			}
			size := len(unsent) - rest.Len()
			if s.err == io.EOF || s.err == io.ErrUnexpectedEOF || size > maxFrameBytes {
				return
			}
			send(unsent[:size])
			if s.head.Type == http2.FrameHeaders && !s.head.Flags.Has(http2.FlagHeadersEndStream) && ours.hasEnded(s.head.StreamID) {
				time.Sleep(uploadGrace) // the library resets a stream at once after an early answer
				synctest.Wait()
			}
			s.ours = ours.take()
			s.library = library.take()
			fmt.Fprintf(&history, "%v %.300s %v\n\tHolt:    %.600s\n\tlibrary: %.600s\n",
				s.head, fmt.Sprint(s.fields()), s.err, s.ours, s.library)
			d, allowed := s.explain()
			if !allowed {
				t.Fatalf("the servers differ at the last frame:\n%s", &history)
			}
			seen[d.reason] = true
			if d.diverges || s.ours.has("away") || s.library.has("away") {
				return
			}
			s.advance()
		}
	})
}

func (s *subject) hasEnded(id uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.events, fmt.Sprint("end ", id))
}
