package api

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/server/transport/forward"
	"github.com/holt-project/holt/server/transport/relay"
)

// Aggregator knows the other API servers.
type Aggregator interface {
	// Serves reports whether another API server is registered for a group version.
	Serves(schema.GroupVersion) bool
	// Target returns that server's URL and transport. It fails if the server is not available.
	Target(schema.GroupVersion) (relay.Target, error)
}

// frontProxy passes authorized requests on to other API servers. Any server can do so, because they write nothing to Raft.
type frontProxy struct {
	servers Aggregator // nil if there are none
	body    func(w http.ResponseWriter, r *request, forwarded bool) ([]byte, func(), error)
	out     *responder
	timeout requestTimeout
}

// handles reports whether another API server answers the request.
func (p *frontProxy) handles(i RequestInfo) bool {
	gv := i.groupVersion()
	return gv.Group != "" && p.servers != nil && p.servers.Serves(gv)
}

// groupVersion returns the group version of a resource, or of the discovery document /apis/GROUP/VERSION.
func (i RequestInfo) groupVersion() schema.GroupVersion {
	if !i.ResourceRequest {
		if parts := splitPath(i.Path); len(parts) == 3 && parts[0] == "apis" {
			return schema.GroupVersion{Group: parts[1], Version: parts[2]}
		}
	}
	return schema.GroupVersion{Group: i.Group, Version: i.Version}
}

// serve passes a request on to an aggregated API server, and sends any error to the client.
func (p *frontProxy) serve(w *responseWriter, r *request) {
	unavailable := func(w http.ResponseWriter, _ *http.Request, err error) {
		if errors.Is(err, context.DeadlineExceeded) {
			p.out.fail(w, r.http, apierrors.NewTimeoutError("timed out waiting for the API server for "+r.info.groupVersion().String(), 0))
			return
		}
		p.out.fail(w, r.http, apierrors.NewServiceUnavailable("error trying to reach service: "+err.Error()))
	}
	to, err := p.servers.Target(r.info.groupVersion())
	if err != nil {
		unavailable(w, r.http, err)
		return
	}
	out := r.http
	if !longRunning(r) {
		ctx, cancel := context.WithTimeout(out.Context(), p.timeout.of(r.query))
		defer cancel()
		out = out.WithContext(ctx)
	}
	if !longRunning(r) && out.ContentLength != 0 { // the body is buffered, so that it can be sent again to the next endpoint
		r.http.Body = http.MaxBytesReader(w.ResponseWriter, r.http.Body, maxBody)
		body, release, err := p.body(w, r, false)
		if err != nil {
			p.out.fail(w, r.http, err)
			return
		}
		defer release()
		out.Body = io.NopCloser(bytes.NewReader(body))
		out.ContentLength = int64(len(body))
		out.TransferEncoding = nil
		out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	}
	// If the other server cannot be reached, the relay calls unavailable to send the error.
	relay.Front(w, out, to, func(h http.Header) {
		forward.SetUser(h, r.user)
		h.Set(forward.HeaderAuditID, r.id)
	}, unavailable)
}

// longRunning reports whether a request for another API server has no timeout, by Kubernetes' rule.
func longRunning(r *request) bool {
	return r.info.Verb == "watch" || r.info.Verb == "proxy" || r.http.Header.Get("Upgrade") != "" ||
		slices.Contains([]string{"attach", "exec", "log", "portforward", "proxy"}, r.info.Subresource)
}
