package image

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/contract/problem"
)

// Servers is the way to the images that the cluster's servers keep. The zero value has no server.
type Servers struct {
	// URLs returns the servers' base URLs, beginning with the server to ask first.
	URLs func() []string
	// Transport shows the node's certificate.
	Transport http.RoundTripper
}

var errOldServer = errors.New("it is too old to keep images")

// failover sends each request of one pull to the servers in turn, until a server has the content. It follows no redirect.
type failover struct {
	opts Options

	mu      sync.Mutex
	servers []string          // the server that failed last is at the end
	served  map[string]string // the server that answered last, by path
}

func newFailover(o Options) *failover {
	f := &failover{opts: o, served: map[string]string{}}
	if o.Servers.URLs != nil {
		for _, server := range o.Servers.URLs() {
			if !slices.Contains(f.servers, server) {
				f.servers = append(f.servers, server)
			}
		}
	}
	return f
}

func (f *failover) RoundTrip(req *http.Request) (*http.Response, error) {
	path := req.URL.Path
	if path == images.Path { // the library asks for the way to log in, which the certificate makes needless
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: req}, nil
	}
	var failures []error
	for _, server := range f.order(path) {
		resp, err := f.ask(server, req)
		f.note(server, path, err)
		if err == nil || req.Context().Err() != nil {
			return resp, err
		}
		failures = append(failures, fmt.Errorf("%s: %w", strings.TrimPrefix(server, "https://"), err))
	}
	failures = slices.CompactFunc(failures, func(a, b error) bool { return errors.Unwrap(a).Error() == errors.Unwrap(b).Error() })
	return nil, unserved{fmt.Errorf("%w (%v)", verdict(failures), errors.Join(failures...))}
}

// order returns the servers to ask. A pull repeats a path after a broken, stalled or corrupt answer, so that server comes last.
func (f *failover) order(path string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.demote(f.served[path])
	return slices.Clone(f.servers)
}

func (f *failover) note(server, path string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.demote(server)
		return
	}
	f.served[path] = server
}

// demote needs mu held.
func (f *failover) demote(server string) {
	if i := slices.Index(f.servers, server); i >= 0 {
		f.servers = append(slices.Delete(f.servers, i, i+1), server)
	}
}

// ask returns one server's answer if it is the content, and an error otherwise.
func (f *failover) ask(server string, req *http.Request) (*http.Response, error) {
	target, err := url.Parse(server + req.URL.Path)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	req = req.Clone(ctx)
	req.URL = target
	req.Host = ""
	timer := time.AfterFunc(f.opts.ResponseTimeout, func() { cancel(fmt.Errorf("no answer within %s", f.opts.ResponseTimeout)) })
	resp, err := f.opts.Servers.Transport.RoundTrip(req)
	timer.Stop()
	if err != nil {
		cancel(err)
		return nil, context.Cause(ctx)
	}
	resp.Body = boundManifest(req, connect(ctx, cancel, resp.Body, f.opts.StallTimeout))
	if err := refusal(resp); err != nil {
		return nil, errors.Join(err, resp.Body.Close())
	}
	return resp, nil
}

// refusal returns the error that a server's answer stands for, or nil.
func refusal(resp *http.Response) error {
	if resp.Header.Get("Docker-Distribution-Api-Version") == "" &&
		(resp.StatusCode == http.StatusNotFound || resp.StatusCode == http.StatusForbidden) {
		return errOldServer
	}
	err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent)
	if answer, ok := errors.AsType[*transport.Error](err); ok {
		answer.Request = nil // keeps the URL out of the text
	}
	return err
}

// unserved is the error of a request that every server has failed.
type unserved struct{ error }

func (u unserved) Unwrap() error { return u.error }

// verdict sums up the servers' failures, and names the next step.
func verdict(failures []error) error {
	some := func(target error) bool {
		return slices.ContainsFunc(failures, func(err error) bool { return errors.Is(typed(err), target) })
	}
	switch {
	case some(ErrNotFound):
		return problem.Errorf(problem.ImageNotPushed, "%w in the cluster's registry; upload it with holt push, or check its name", ErrNotFound)
	case some(ErrUnauthorized):
		return problem.Errorf(problem.RegistryDeniedNode, "%w: the servers denied this node access", ErrUnauthorized)
	case some(errOldServer):
		return problem.Errorf(problem.RegistryUnsupported, "%w: upgrade every server, then run holt push", ErrNoServer)
	}
	return problem.Errorf(problem.RegistryUnavailable, "%w; see holt status", ErrNoServer)
}
