//lint:file-ignore SA1019 the library's client takes a connection that the test has made

package httpserver

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2"
	"pgregory.net/rapid"

	"github.com/holt-project/holt/internal/testkit"
)

// goClient is Go's client on the peer's connection. It never opens another connection, and repeats no request.
type goClient struct {
	t    *testing.T
	conn *http2.ClientConn
}

func connectGo(t *testing.T, test func(*testing.T, goClient)) {
	connect(t, func(t *testing.T, p *peer) {
		conn, err := new(http2.Transport).NewClientConn(p.conn)
		testkit.Must(t, err)
		synctest.Wait() // for the server's settings
		test(t, goClient{t, conn})
	})
}

func (c goClient) post(ctx context.Context, path string, body []byte, header http.Header) (*http.Response, error) {
	r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://a"+path, bytes.NewReader(body))
	r.Header = header
	return c.conn.RoundTrip(r)
}

// wantEcho fails unless an upload and its download succeed without any wait.
func (c goClient) wantEcho(header http.Header) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Millisecond)
	defer cancel()
	body := bytes.Repeat([]byte("1234567"), 100_000)
	answer, err := c.post(ctx, "/", body, header)
	testkit.Must(c.t, err)
	if got, err := io.ReadAll(answer.Body); !bytes.Equal(got, body) {
		c.t.Fatalf("got %d other bytes for %d: %v", len(got), len(body), err)
	}
}

// Go's client sends WINDOW_UPDATE for each 4 KiB that its program reads, also long after the stream has ended.
func TestHTTP2ClientMayReadFinishedAnswersLate(t *testing.T) {
	connectGo(t, func(t *testing.T, c goClient) {
		var bodies []io.Reader
		for range 48 {
			answer, err := c.post(t.Context(), "/large", nil, nil)
			testkit.Must(t, err)
			bodies = append(bodies, answer.Body)
		}
		time.Sleep(time.Second)
		part := make([]byte, 4096)
		all := io.MultiReader(bodies...)
		for {
			if _, err := all.Read(part); err == io.EOF {
				break
			} else if err != nil {
				t.Fatal(err)
			}
		}
		c.wantEcho(nil)
	})
}

func TestHTTP2StalledStreamsBlockNoOther(t *testing.T) {
	upload := make([]byte, 300<<10)
	cookies := http.Header{"Cookie": {strings.Repeat("c", 60_000)}}
	for name, stall := range map[string]func(goClient){
		"uploads":                 func(c goClient) { c.post(context.Background(), "/wait", upload, nil) },
		"uploads after a stretch": func(c goClient) { c.post(context.Background(), "/wait?read", upload, nil) },
		"large heads":             func(c goClient) { c.post(context.Background(), "/wait", nil, cookies) },
		"inflated heads": func(c goClient) {
			c.post(context.Background(), "/wait", nil, http.Header{"A": slices.Repeat([]string{strings.Repeat("b", 3000)}, 20)})
		},
	} {
		t.Run(name, func(t *testing.T) {
			connectGo(t, func(t *testing.T, c goClient) {
				for range maxStreams - 1 {
					go stall(c)
				}
				synctest.Wait()
				c.wantEcho(cookies)
			})
		})
	}
}

// countingReader is an endless body.
type countingReader struct{ read chan<- int }

func (r countingReader) Read(p []byte) (int, error) {
	r.read <- len(p)
	return len(p), nil
}

// docs/network/http.md states the sum.
func TestHTTP2StalledUploadsHoldBoundedMemory(t *testing.T) {
	connectGo(t, func(t *testing.T, c goClient) {
		for range 2 { // the second round needs the wide windows of the first
			ctx, cancel := context.WithCancel(t.Context())
			read := make(chan int, 10_000)
			for range maxStreams {
				r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://a/wait?read", countingReader{read})
				go c.conn.RoundTrip(r)
			}
			synctest.Wait()
			held := -maxStreams * stretch
			for len(read) > 0 {
				held += <-read
			}
			// The client has read up to one frame more than it could send.
			if want := 9<<20 + 512<<10; held < want-maxStreams || held > want+maxStreams*frameSize {
				t.Errorf("the server holds %d bytes, want %d", held, want)
			}
			cancel()
			time.Sleep(2 * time.Second)
		}
	})
}

// The handlers of /wait outlive their streams by a second, so the later requests have to wait for a handler.
func TestHTTP2ClientMayGiveUpOnSlowRequests(t *testing.T) {
	connectGo(t, func(t *testing.T, c goClient) {
		for range 30 {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			for range 100 {
				go func() {
					_, err := c.post(ctx, "/wait", nil, nil)
					if ctx.Err() == nil {
						t.Error(err)
					}
				}()
			}
			time.Sleep(201 * time.Millisecond)
			cancel()
		}
		answer, err := c.post(t.Context(), "/", nil, nil)
		testkit.Must(t, err)
		answer.Body.Close()
	})
}

func TestHTTP2ResetsAdmitNoMoreHandlers(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		go io.Copy(io.Discard, p.conn)
		p.conn.Write(record(func(*http2.Framer) {}))
		f := http2.NewFramer(p.conn, nil)
		for i := range uint32(2 * maxHandlers) {
			open(f, 2*i+1, "/wait", true)
			synctest.Wait()
			f.WriteRSTStream(2*i+1, http2.ErrCodeCancel)
		}
		time.Sleep(time.Minute)
		if got := p.handled.Load(); got != maxHandlers {
			t.Errorf("%d handlers ran, want %d", got, maxHandlers)
		}
	})
}

// A client may reset or reprioritize streams long after their answers.
func TestHTTP2AnswersPayForLaterFrames(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		go func() {
			p.conn.Write(record(func(*http2.Framer) {}))
			f := http2.NewFramer(p.conn, nil)
			for i := range uint32(2000) {
				open(f, 2*i+1, "/", true)
				synctest.Wait()
			}
			for i := range uint32(2000) {
				f.WriteRSTStream(2*i+1, http2.ErrCodeCancel)
			}
		}()
		if got := p.events(); !strings.HasSuffix(got, "200, end, away NO_ERROR, 0 bytes") {
			t.Errorf("got %q", got[max(len(got)-100, 0):])
		}
	})
}

// The upload is larger than the connection's window.
func TestHTTP2UploadsPayForPings(t *testing.T) {
	connectGo(t, func(t *testing.T, c goClient) {
		body, upload := io.Pipe()
		go func() {
			var err error
			part := make([]byte, frameSize)
			for i := 0; i < 2*maxDebt && err == nil; i++ {
				upload.Write(part)
				err = c.conn.Ping(t.Context())
			}
			upload.CloseWithError(err)
		}()
		r, _ := http.NewRequest(http.MethodPost, "https://a/", body)
		answer, err := c.conn.RoundTrip(r)
		testkit.Must(t, err)
		answer.Body.Close()
	})
}

func TestQueueReturnsWhatWasWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q queue
		var model bytes.Buffer
		sizes := rapid.OneOf(rapid.IntRange(0, 3*frameSize), rapid.SampledFrom([]int{1, frameSize - 1, frameSize}))
		source := rand.NewChaCha8([32]byte{})
		for range 20 {
			p := make([]byte, sizes.Draw(t, "size"))
			if rapid.Bool().Draw(t, "write") {
				source.Read(p)
				q.write(p)
				model.Write(p)
			} else if !bytes.Equal(p[:q.read(p)], model.Next(len(p))) {
				t.Fatal("read other bytes")
			}
			if held := len(q.chunks) * frameSize; q.size != model.Len() || held >= q.size+2*frameSize || q.size == 0 && held > 0 {
				t.Fatalf("holds %d bytes for a size of %d, want a size of %d", held, q.size, model.Len())
			}
		}
	})
}

// The client returns the window for each frame of DATA after a pause, on the stream and on the connection.
func TestHTTP2SlowReaderGetsItsAnswer(t *testing.T) {
	for _, c := range []struct {
		window, want   uint32
		pause, atLeast time.Duration
	}{
		{window: 1, want: 5000, atLeast: 3 * time.Second}, // tiny frames are paced
		{window: 4096, want: 100_000, pause: 50 * time.Second},
	} {
		t.Run(fmt.Sprint("window of ", c.window), func(t *testing.T) {
			connect(t, func(t *testing.T, p *peer) {
				p.conn.Write(record(func(f *http2.Framer) {
					f.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: c.window})
					open(f, 1, "/large", true)
				}))
				f := http2.NewFramer(p.conn, p.conn)
				start := time.Now()
				for got := uint32(0); got < c.want; {
					frame, err := f.ReadFrame()
					testkit.Must(t, err)
					switch head := frame.Header(); head.Type {
					case http2.FrameGoAway, http2.FrameRSTStream:
						t.Fatalf("got %v after %d bytes", frame, got)
					case http2.FrameData:
						got += head.Length
						time.Sleep(c.pause)
						f.WriteWindowUpdate(0, head.Length)
						f.WriteWindowUpdate(1, head.Length)
					}
				}
				if took := time.Since(start); took < c.atLeast {
					t.Errorf("took only %s", took)
				}
			})
		})
	}
}

func TestAPatientServerWaitsForItsClient(t *testing.T) {
	request := record(func(f *http2.Framer) { open(f, 1, "/large", true) })
	connect(t, func(t *testing.T, p *peer) {
		p.server.limits.allowStalls = true
		p.conn.Write(request)
		time.Sleep(10 * StallTimeout)
		f := http2.NewFramer(p.conn, nil)
		go func() {
			time.Sleep(10 * StallTimeout)
			f.WriteWindowUpdate(0, 1<<20)
			f.WriteWindowUpdate(1, 1<<20)
		}()
		got := p.events()
		want := "200, away NO_ERROR, 1048576 bytes"
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestAPatientServerClosesAnIdleClientThatDoesNotRead(t *testing.T) {
	connect(t, func(t *testing.T, p *peer) {
		p.server.limits.allowStalls = true
		p.conn.Write(record(func(*http2.Framer) {}))
		select {
		case <-p.ended:
		case <-time.After(idleTimeout + StallTimeout + time.Second):
			t.Error("the connection is still open")
		}
	})
}
