package forward

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/routes"
	"github.com/holt-project/holt/server/transport/admin"
)

// HeaderForwarded marks a forwarded request to a route. Its value says that the sender repeats the request after a 421.
const (
	HeaderForwarded  = "X-Holt-Forwarded"
	forwardedRetries = "retries"
)

// Handler serves routes.
type Handler struct {
	// Serve runs at the route's place. On a route of the leader, it responds with 421 if it finds that this server does not
	// lead and it has changed nothing, and then the next leader gets the request. Such a handler must read an upload to its
	// end before it takes effect.
	Serve func(http.ResponseWriter, *http.Request, auth.User)
	// Admit, unless nil, runs first, on the server that has the connection to the client. It is for checks of that
	// connection. If it returns false, it has responded.
	Admit func(http.ResponseWriter, *http.Request) bool
	// Locate is required for a route whose place is routes.Named. It returns the machine that the request names, or nil for
	// this server. If it returns false, it has responded.
	Locate func(http.ResponseWriter, *http.Request, auth.User) (*Target, bool)
}

// Plain returns a Handler for routes that need not know their user.
func Plain(h http.Handler) Handler {
	return Handler{Serve: func(w http.ResponseWriter, r *http.Request, _ auth.User) { h.ServeHTTP(w, r) }}
}

// Call is an authorized request to a route.
type Call struct {
	Route   *routes.Route
	Handler Handler
	Caller  Caller
	AuditID string
	// Forwarded is set if another server has sent the request.
	Forwarded bool
}

// Serve runs a call at the place of its route.
func (f *Forwarder) Serve(w http.ResponseWriter, r *http.Request, call Call) {
	if call.Handler.Admit != nil && !call.Handler.Admit(w, r) {
		return
	}
	switch call.Route.Place {
	case routes.Here:
		call.Handler.Serve(w, r, call.Caller.User)
	case routes.Leader:
		f.serveOnLeader(w, r, call)
	case routes.Named:
		f.serveOnNamed(w, r, call)
	}
}

// newRequest returns an attempt to pass the call on to the address.
func (c Call) newRequest(r *http.Request, address string, body io.Reader) *Request {
	return &Request{
		Address: address,
		Method:  r.Method,
		URL:     r.URL,
		Header:  http.Header{HeaderForwarded: {forwardedRetries}},
		Body:    body,
		Caller:  c.Caller,
		AuditID: c.AuditID,
	}
}

func (f *Forwarder) serveOnLeader(w http.ResponseWriter, r *http.Request, call Call) {
	content, detach := openBody(w, r, call.Route.Body)
	defer detach()
	body, err := readBody(content)
	if err != nil {
		admin.WriteStatus(w, http.StatusBadRequest, "the request cannot be read: "+err.Error())
		return
	}
	isHarmless := func(err error) bool {
		return errors.Is(err, ErrNoLeader) || body.incomplete() || r.Method == http.MethodGet
	}
	bodyIsGone := false
	failure := f.OnLeader(r.Context(), Job{
		Forwarded: call.Forwarded,
		Here:      func() error { return serveAsLeader(w, r, call, body.reader()) },
		There: func(address string) error {
			request := call.newRequest(r, address, body.reader())
			request.Accept = acceptFromLeader
			if call.Route.Kind == routes.Call {
				request.Hold = new(bytes.Buffer)
			}
			return f.Send(r.Context(), w, request)
		},
		Retry: func(err error) bool {
			if !isHarmless(err) {
				return false
			}
			bodyIsGone = !body.rewind()
			return !bodyIsGone
		},
	})
	switch {
	case failure == nil:
	case call.Forwarded:
		admin.WriteStatus(w, http.StatusMisdirectedRequest, "this server is not the leader")
	case bodyIsGone:
		admin.WriteStatus(w, http.StatusServiceUnavailable, "the leader was lost during the upload; nothing has changed, so it is safe to try again")
	case isHarmless(failure.Last):
		admin.WriteStatus(w, http.StatusServiceUnavailable, noLeaderMessage(failure.Last))
	default:
		admin.WriteStatus(w, http.StatusGatewayTimeout, failure.Last.Error()+": check whether it has taken effect before you repeat it")
	}
}

// acceptFromLeader rejects the response of a server that does not lead, or that has not caught up since its start.
func acceptFromLeader(response *http.Response) error {
	if response.StatusCode == http.StatusMisdirectedRequest || response.Header.Get(HeaderUndone) != "" {
		return ErrNoLeader
	}
	return nil
}

// noLeaderMessage explains the error of a request's last attempt to reach a leader.
func noLeaderMessage(err error) string {
	const nextStep = "run holt status to see which servers are down"
	if failed, ok := errors.AsType[*sendError](err); ok {
		return fmt.Sprintf("this server cannot reach its leader at %s: %v; %s", failed.address, failed.cause, nextStep)
	}
	return "this server has no leader, so it probably cannot reach a quorum; " + nextStep
}

// serveAsLeader makes an attempt on this server. It returns ErrNoLeader instead of passing on a 421.
func serveAsLeader(w http.ResponseWriter, r *http.Request, call Call, body io.Reader) error {
	attempt := new(*r)
	attempt.Body = io.NopCloser(body)
	out := &leaderWriter{ResponseWriter: w}
	call.Handler.Serve(out, attempt, call.Caller.User)
	if out.deposed {
		return ErrNoLeader
	}
	return nil
}

// leaderWriter drops a response with the status 421.
type leaderWriter struct {
	http.ResponseWriter
	deposed bool
}

func (w *leaderWriter) WriteHeader(code int) {
	w.deposed = code == http.StatusMisdirectedRequest
	if !w.deposed {
		w.ResponseWriter.WriteHeader(code)
	}
}

func (w *leaderWriter) Write(p []byte) (int, error) {
	if w.deposed {
		return len(p), nil
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap is for http.ResponseController.
func (w *leaderWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
