package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/consensus"
)

const (
	// retryDelay is the delay between two attempts.
	retryDelay = 100 * time.Millisecond
	// maxResponse bounds the leader's response, in bytes.
	maxResponse = 1 << 20
	// headerForwarded marks a forwarded request. The value forwardedRetries says that the sender repeats it after a 421.
	headerForwarded  = "X-Holt-Forwarded"
	forwardedRetries = "retries"
)

// Action carries out a request on the leader and returns the response. It fails with consensus.ErrNotLeader to have the
// request repeated on the next leader. An Action that takes a body must read it to its end before it takes effect.
type Action func(ctx context.Context, body io.Reader) (any, error)

// Forwarder runs requests on the leader.
type Forwarder struct {
	// Leader returns the leader's host:port, which is empty during an election, and whether this server leads.
	Leader func() (name, address string, self bool)
	// LeaderOverdue returns nil while a request should keep waiting for a leader, given when it began to wait.
	LeaderOverdue func(began time.Time) error
	// Transport reaches other servers with this server's certificate.
	Transport http.RoundTripper
}

// OnLeader runs do if this server leads, and otherwise forwards the request. The caller has authorized the request, and
// passes its body with a bound on the size. errs maps the errors of do.
func (f Forwarder) OnLeader(w http.ResponseWriter, r *http.Request, content io.Reader, errs Errors, do Action) {
	b, err := readBody(content)
	if err != nil {
		WriteStatus(w, http.StatusBadRequest, "the request cannot be read: "+err.Error())
		return
	}
	began := time.Now()
	for {
		// Only ErrNotLeader is retried, which includes a leader that could not be reached. Any other error is final. A
		// request that another server has forwarded is not retried here.
		err := f.attempt(w, r, b, do)
		switch {
		case err == nil:
			return
		case !errors.Is(err, consensus.ErrNotLeader):
			errs.Write(w, err)
			return
		case forwarded(r):
			WriteStatus(w, notLeaderCode(r), err.Error())
			return
		case !b.rewind():
			WriteStatus(w, http.StatusServiceUnavailable, "the leader was lost during the upload; nothing has changed, so it is safe to try again")
			return
		}
		// Give up if the wait for a leader has taken too long or the client has left, and report the error of the last
		// attempt.
		if f.LeaderOverdue(began) != nil || !sleep.For(r.Context(), retryDelay) {
			WriteStatus(w, http.StatusServiceUnavailable, noLeaderMessage(err))
			return
		}
	}
}

// noLeaderMessage explains the error of a request's last attempt to reach a leader.
func noLeaderMessage(err error) string {
	const nextStep = "run holt status to see which servers are down"
	if unreachable, ok := errors.AsType[*unreachableLeaderError](err); ok {
		return unreachable.Error() + "; " + nextStep
	}
	return "this server has no leader, so it probably cannot reach a quorum; " + nextStep
}

// unreachableLeaderError matches consensus.ErrNotLeader, because the leader has done nothing and the request can be repeated.
type unreachableLeaderError struct {
	address string
	cause   error
}

func (e *unreachableLeaderError) Error() string {
	return fmt.Sprintf("this server cannot reach its leader at %s: %v", e.address, e.cause)
}

func (e *unreachableLeaderError) Unwrap() []error { return []error{consensus.ErrNotLeader, e.cause} }

// attempt writes the response, or returns an error and writes nothing. A failure to write the response is ignored, because
// the client has left.
func (f Forwarder) attempt(w http.ResponseWriter, r *http.Request, b *body, do Action) error {
	_, address, self := f.Leader()
	switch {
	case self:
		out, err := do(r.Context(), b.reader())
		if err == nil {
			WriteJSON(w, http.StatusOK, out)
		}
		return err
	case address == "" || forwarded(r):
		return consensus.ErrNotLeader
	}
	return f.forward(w, r, b, address)
}

// forward sends the request to the server at address and passes its response on. If it returns an error, it has written
// nothing. The error is ErrUnknownOutcome if the leader may have carried out the request.
func (f Forwarder) forward(w http.ResponseWriter, r *http.Request, b *body, address string) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		// The transport looks for a second connection only if the server has not processed the request.
		GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	req, err := http.NewRequestWithContext(ctx, r.Method, "https://"+address+r.URL.RequestURI(), b.reader())
	if err != nil {
		return err
	}
	req.Header.Set(headerForwarded, forwardedRetries)
	var response []byte
	resp, err := f.Transport.RoundTrip(req)
	if err == nil {
		response, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse))
		// Cancel before closing. If the leader has responded early, Close would wait for the next part of the client's upload.
		cancel()
		_ = resp.Body.Close() // the response has been read
	}
	switch {
	case tooLarge(err):
		return err
	case err != nil && (!connected.Load() || b.incomplete()):
		return &unreachableLeaderError{address, err}
	case err != nil:
		return fmt.Errorf("%w: the connection to the leader broke: %w", consensus.ErrUnknownOutcome, err)
	case saysNotLeader(resp.StatusCode, response):
		return consensus.ErrNotLeader
	}
	w.Header().Set("Content-Type", resp.Header.Get("Content-Type"))
	w.WriteHeader(resp.StatusCode)
	_, _ = w.Write(response) // a client that went away needs no response
	return nil
}

// forwarded reports whether another server has sent the request.
func forwarded(r *http.Request) bool {
	_, ok := PeerServer(r)
	return ok
}

// PeerServer returns the TLS peer's user name, and whether the peer has the certificate of a server.
func PeerServer(r *http.Request) (user string, ok bool) {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
		return "", false
	}
	peer := auth.FromCertificate(r.TLS.VerifiedChains[0][0])
	return peer.Name, peer.In(auth.ServersGroup)
}
