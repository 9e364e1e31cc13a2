package httpproxy

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/httpserver"
)

// pingAfter is just above the shortest ping interval that gRPC servers allow by default.
const pingAfter = 5*time.Minute + 10*time.Second

type transportKey struct {
	tlsID   string
	connect time.Duration
}

// fallbackKey is the context key under which a request passes its *fallback to the dial that it causes.
type fallbackKey struct{}

func (e *endpoint) newTransport(config *tls.Config, timeout time.Duration) *http.Transport {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		var f fallback
		if ofRequest, ok := ctx.Value(fallbackKey{}).(*fallback); ok {
			f = *ofRequest
		}
		conn, err := e.connect(ctx, f, timeout, config, "h2")
		if err == nil {
			setAckTimeout(conn, e.config.ackTimeout) // best effort; a backend pauses by flow control, and keeps reading
		}
		return conn, err
	}
	var protocols http.Protocols
	protocols.SetHTTP2(config != nil)
	protocols.SetUnencryptedHTTP2(config == nil)
	return &http.Transport{
		Protocols:              &protocols,
		DialContext:            dial,
		DialTLSContext:         dial,
		DisableCompression:     true,
		IdleConnTimeout:        backendIdleTimeout,
		MaxResponseHeaderBytes: httpserver.MaxHeaderBytes,
		HTTP2: &http.HTTP2Config{
			SendPingTimeout: pingAfter, WriteByteTimeout: httpserver.StallTimeout,
			MaxReceiveBufferPerStream: 256 << 10, // the most that a slow client makes the proxy hold
		},
	}
}

func (e *endpoint) roundTripHTTP2(ctx context.Context, b *backend, o *outbound) (*http.Response, error) {
	target, err := url.ParseRequestURI(o.target)
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(target.RawPath, "//") { // which would be taken for a host
		target.Opaque = target.RawPath // otherwise a character such as "|" makes Go escape the decoded path again
	}
	target.Scheme = "http"
	target.Host = e.address
	if b.tls != nil {
		target.Scheme = "https"
	}
	header := make(http.Header, len(o.header)+2)
	header["User-Agent"] = nil // instead of Go's
	for _, f := range o.header {
		header[f.name] = append(header[f.name], f.value)
	}
	header.Set(hopsHeader, strconv.Itoa(o.hops+1))
	if o.wantsTrailers {
		header.Set("Te", "trailers")
	}
	stream := &http2Body{timeout: o.timeouts.Read, upload: o.body}
	stream.ctx, stream.cancel = context.WithCancelCause(ctx)
	watch := o.fallback.watchResponse(e, nil, watchAfter, func() { stream.cancel(errNodeSilent) })
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { watch.setConn(info.Conn) }}
	watched := httptrace.WithClientTrace(context.WithValue(stream.ctx, fallbackKey{}, &watch.fallback), trace)
	out := (&http.Request{Method: o.method, URL: target, Host: o.host, Header: header}).WithContext(watched)
	if body := o.body; body != nil {
		out.ContentLength = body.length
		out.Body = io.NopCloser(&bodyReader{body: body})
		out.GetBody = func() (io.ReadCloser, error) { // for streams that a backend refuses as it shuts down
			if !body.replayable() {
				return nil, errBodyGone
			}
			return io.NopCloser(&bodyReader{body: body}), nil
		}
	}
	connect := o.timeouts.Connect
	transport := e.pool.transport(transportKey{b.tlsID, connect}, func() *http.Transport { return e.newTransport(b.tls, connect) })
	stream.startTimer()
	answer, err := transport.RoundTrip(out)
	stream.stopTimer()
	if abandoned := watch.stop(); abandoned && err == nil {
		answer.Body.Close()
		err = errNodeSilent
	}
	if err != nil {
		if cause := context.Cause(stream.ctx); cause != nil {
			err = cause
		}
		stream.cancel(nil)
		return nil, err
	}
	stream.body = answer.Body
	answer.Body = stream
	if !o.body.complete() {
		// The transport does not watch the context while it waits for the client's body.
		context.AfterFunc(stream.ctx, func() { stream.Close() })
	}
	if answer.StatusCode < 200 || answer.StatusCode > 999 {
		stream.Close()
		return nil, errors.New("the backend answered with an invalid status")
	}
	return answer, nil
}

// http2Body is the body of a response. It cancels the stream if neither side sends anything within the read timeout.
type http2Body struct {
	body      io.ReadCloser
	ctx       context.Context
	cancel    context.CancelCauseFunc
	closeOnce sync.Once
	timeout   time.Duration
	timer     *time.Timer
	waiting   atomic.Bool
	upload    *requestBody
	uploaded  atomic.Int64
}

func (b *http2Body) startTimer() {
	if b.timeout <= 0 {
		return
	}
	if b.timer == nil {
		b.timer = time.AfterFunc(time.Hour, b.expire) // expire must find the field set
	}
	b.progressed()
	b.waiting.Store(true)
	b.timer.Reset(b.timeout)
}

func (b *http2Body) stopTimer() {
	if b.waiting.Swap(false) {
		b.timer.Stop()
	}
}

// progressed reports whether the client has sent something since the last call.
func (b *http2Body) progressed() bool {
	if b.upload == nil {
		return false
	}
	received := b.upload.received.Load()
	return b.uploaded.Swap(received) != received
}

func (b *http2Body) expire() {
	switch {
	case !b.waiting.Load():
	case b.progressed():
		b.timer.Reset(b.timeout)
	default:
		b.cancel(os.ErrDeadlineExceeded)
	}
}

func (b *http2Body) Read(p []byte) (int, error) {
	b.startTimer()
	defer b.stopTimer()
	n, err := b.body.Read(p)
	if err != nil && err != io.EOF && b.ctx.Err() != nil {
		err = context.Cause(b.ctx)
	}
	return n, err
}

// Close cancels the stream first, because closing the body would otherwise wait for the client to finish its upload.
func (b *http2Body) Close() error {
	b.cancel(nil)
	b.closeOnce.Do(func() { b.body.Close() })
	return nil
}
