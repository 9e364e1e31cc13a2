package forward

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"net/url"
	"sync/atomic"
	"time"
)

const (
	// HeaderAuditID carries a request's ID, as in Kubernetes. The ID appears in the response, the request log and the audit log.
	HeaderAuditID = "Audit-Id"
	// HeaderUndone marks a response that is not for the client, because the forwarding server must retry.
	HeaderUndone = "X-Holt-Undone"

	// maxHeld bounds how many bytes of a response are held back. Any one object fits. The list that answers a
	// deletecollection can be much larger, and the rest is streamed.
	maxHeld = 4 << 20
	// leaderPollInterval is how often a request with AbortIfDeposed checks that the leader has not changed.
	leaderPollInterval = 50 * time.Millisecond
)

// ErrLost means that an attempt got no complete response, so it may have taken effect.
var ErrLost = errors.New("lost contact with the leader before it responded")

// sendError is the error of an attempt that failed on the network. It matches its outcome, which is ErrNoLeader or ErrLost.
type sendError struct {
	outcome error
	address string
	cause   error
}

func (e *sendError) Error() string { return fmt.Sprintf("%v: %v", e.outcome, e.cause) }
func (e *sendError) Unwrap() error { return e.outcome }

// Request is one attempt to pass a request on.
type Request struct {
	// Address is the target's host:port. Transport reaches it, and defaults to that of the Forwarder.
	Address   string
	Transport http.RoundTripper

	Method string
	// URL has the path and the query.
	URL *url.URL
	// Header becomes the header of the request, and Send adds the caller and the audit ID to it.
	Header  http.Header
	Body    io.Reader
	Caller  Caller
	AuditID string

	// AbortIfDeposed ends the attempt as soon as the target stops being the known leader.
	AbortIfDeposed bool
	// Waiting, unless nil, is called when the target sends an informational response.
	Waiting func(code int, header textproto.MIMEHeader) error
	// Hold, unless nil, receives the response before the client gets any of it, so that the attempt can be repeated if the
	// response is cut short. Otherwise the response is relayed as it arrives.
	Hold *bytes.Buffer
	// Accept sees the response before the client does. If it returns an error, the response is dropped.
	Accept func(*http.Response) error
}

// Send passes a request on, and relays the response to w. Of the response's headers it passes on only Content-Type and
// Retry-After. If it returns an error, it has written nothing. The error is that of Accept, or else it matches ErrNoLeader
// if the target has certainly not received the request, and ErrLost if it may have.
func (f *Forwarder) Send(ctx context.Context, w http.ResponseWriter, request *Request) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	response, err := f.receive(ctx, cancel, request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if err := request.Accept(response); err != nil {
		return err
	}
	if err := relay(w, response, request.Hold); err != nil {
		f.Log.Debug("failed to relay a response", "from", request.Address, "path", request.URL.Path, "error", err)
		panic(http.ErrAbortHandler)
	}
	return nil
}

// receive sends the request, and fills request.Hold. cancel belongs to ctx.
func (f *Forwarder) receive(ctx context.Context, cancel context.CancelFunc, request *Request) (*http.Response, error) {
	address := request.Address
	if request.AbortIfDeposed {
		// Most responses arrive before the timer fires, so they need no goroutine that watches the leader.
		answered := make(chan struct{})
		defer close(answered)
		timer := time.AfterFunc(leaderPollInterval, func() { f.cancelIfDeposed(cancel, answered, address) })
		defer timer.Stop()
	}

	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		// The transport looks for a second connection only if the server has not processed the request.
		GetConn:        func(string) { connected.Store(false) },
		GotConn:        func(httptrace.GotConnInfo) { connected.Store(true) },
		Got1xxResponse: request.Waiting,
	})
	response, err := f.roundTrip(ctx, request)
	switch {
	case err != nil && !connected.Load():
		f.Log.Debug("cannot forward a request", "to", address, "error", err)
		return nil, &sendError{outcome: ErrNoLeader, address: address, cause: err}
	case err != nil:
		return nil, &sendError{outcome: ErrLost, address: address, cause: err}
	}
	CancelOnClose(response, cancel)
	if request.Hold == nil {
		return response, nil
	}
	if _, err := request.Hold.ReadFrom(io.LimitReader(response.Body, maxHeld)); err != nil {
		_ = response.Body.Close() // the read has reported the failure
		return nil, &sendError{outcome: ErrLost, address: address, cause: err}
	}
	return response, nil
}

func (f *Forwarder) roundTrip(ctx context.Context, request *Request) (*http.Response, error) {
	out, err := http.NewRequestWithContext(ctx, request.Method, "https://"+request.Address+request.URL.RequestURI(), request.Body)
	if err != nil {
		return nil, err
	}
	out.Header = request.Header
	out.Header.Set(HeaderAuditID, request.AuditID)
	request.Caller.setHeaders(out.Header)
	if request.Transport != nil {
		return request.Transport.RoundTrip(out)
	}
	return f.Transport.RoundTrip(out)
}

// cancelIfDeposed calls cancel as soon as the server at address stops being the known leader. It returns when answered is closed.
func (f *Forwarder) cancelIfDeposed(cancel context.CancelFunc, answered <-chan struct{}, address string) {
	ticker := time.NewTicker(leaderPollInterval)
	defer ticker.Stop()
	for {
		if _, current, self := f.Leadership.Leader(); self || current != address {
			cancel()
			return
		}
		select {
		case <-ticker.C:
		case <-answered:
			return
		}
	}
}

// relay writes the response to the client. held has the first bytes of its body, and may be nil.
func relay(w http.ResponseWriter, response *http.Response, held *bytes.Buffer) error {
	for _, name := range []string{"Content-Type", "Retry-After"} {
		if values, ok := response.Header[name]; ok {
			w.Header()[name] = values
		}
	}
	w.WriteHeader(response.StatusCode)
	if held != nil {
		_, err := w.Write(held.Bytes())
		if err != nil || held.Len() < maxHeld {
			return err
		}
	}
	_, err := io.Copy(flushingWriter{w}, response.Body)
	return err
}

// flushingWriter sends each write to the client at once, because a response may report the progress of a long operation.
type flushingWriter struct{ w http.ResponseWriter }

func (f flushingWriter) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(f.w).Flush()
}

// CancelOnClose makes the response's Close cancel the request's context first. A handler that passes on an upload needs it.
//
// A target may respond before it has read the whole upload. Go's HTTP/2 client then stops sending without ending its upload,
// and waits for the end of the response. Meanwhile, closing the target's response waits for the pending read of that upload,
// unless the request is canceled. Neither side would ever continue.
func CancelOnClose(response *http.Response, cancel context.CancelFunc) {
	response.Body = &cancelingBody{ReadCloser: response.Body, cancel: cancel}
}

type cancelingBody struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b *cancelingBody) Close() error {
	b.cancel()
	return b.ReadCloser.Close()
}
