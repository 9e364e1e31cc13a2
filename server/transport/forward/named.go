package forward

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"time"

	"github.com/holt-project/holt/server/transport/admin"
)

// Target is a server or node that a request names.
type Target struct {
	// Name is for messages, as in "server s2". Advice is the next step if the machine cannot be reached.
	Name, Advice string
	// Address is a host:port. Transport reaches it, and defaults to that of the Forwarder.
	Address   string
	Transport http.RoundTripper

	// The other fields are optional. Path replaces the request's path, and Header is sent along.
	Path   string
	Header http.Header
	// Timeout bounds the whole exchange, and MaxResponse bounds the response, in bytes.
	Timeout     time.Duration
	MaxResponse int64
	// Unsupported is the message of the 501 that replaces a 404. A client can then tell a machine that lacks the route from
	// a server that lacks it.
	Unsupported string
}

var errUnsupported = errors.New("the machine does not have the route")

func (t *Target) accept(response *http.Response) error {
	if response.StatusCode == http.StatusNotFound && t.Unsupported != "" {
		return errUnsupported
	}
	if t.MaxResponse > 0 {
		response.Body = http.MaxBytesReader(nil, response.Body, t.MaxResponse)
	}
	return nil
}

// serveOnNamed makes one attempt, because no other machine can take the place of the one that the request names.
func (f *Forwarder) serveOnNamed(w http.ResponseWriter, r *http.Request, call Call) {
	target, ok := call.Handler.Locate(w, r, call.Caller.User)
	switch {
	case !ok:
	case target == nil:
		call.Handler.Serve(w, r, call.Caller.User)
	case call.Forwarded:
		admin.WriteStatus(w, http.StatusBadGateway, "the request for "+target.Name+" has reached another server; check the addresses in holt member list")
	default:
		f.sendTo(w, r, call, target)
	}
}

func (f *Forwarder) sendTo(w http.ResponseWriter, r *http.Request, call Call, target *Target) {
	ctx := r.Context()
	if target.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, target.Timeout)
		defer cancel()
	}
	body, detach := openBody(w, r, call.Route.Body)
	defer detach()
	request := call.newRequest(r, target.Address, body)
	request.Transport = target.Transport
	request.Accept = target.accept
	maps.Copy(request.Header, target.Header)
	if target.Path != "" {
		request.URL = &url.URL{Path: target.Path, RawQuery: r.URL.RawQuery}
	}
	err := f.Send(ctx, w, request)
	if failed, ok := errors.AsType[*sendError](err); ok {
		admin.WriteStatus(w, http.StatusBadGateway, fmt.Sprintf("cannot reach %s: %v; %s", target.Name, failed.cause, target.Advice))
	} else if err != nil {
		admin.WriteStatus(w, http.StatusNotImplemented, target.Unsupported)
	}
}
