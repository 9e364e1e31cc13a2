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

	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/contract/workloads/images"
)

// Servers provides access to the images that the cluster's servers store. The zero value has no servers.
type Servers struct {
	// URLs returns the servers' base URLs, beginning with the server to ask first.
	URLs func() []string
	// Transport presents the node's certificate.
	Transport http.RoundTripper
}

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

// RoundTrip tries the servers in turn. It moves on after any error, unless the request was canceled. If all servers fail,
// the error summarizes their failures.
func (f *failover) RoundTrip(req *http.Request) (*http.Response, error) {
	path := req.URL.Path
	if path == images.Path { // the library asks how to log in, but the node's certificate is enough
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody, Request: req}, nil
	}
	var failures []error
	for _, server := range f.order(path) {
		resp, err := f.ask(server, req)
		f.recordResult(server, path, err)
		if err == nil || req.Context().Err() != nil {
			return resp, err
		}
		failures = append(failures, fmt.Errorf("%s: %w", strings.TrimPrefix(server, "https://"), err))
	}
	sameCause := func(a, b error) bool { return errors.Unwrap(a).Error() == errors.Unwrap(b).Error() }
	failures = slices.CompactFunc(failures, sameCause)
	summary := summarizeFailures(failures)
	details := slices.DeleteFunc(failures, isUnknownManifest) // such a response only repeats the summary
	if len(details) == 0 {
		return nil, allServersError{summary}
	}
	return nil, allServersError{fmt.Errorf("%w (%v)", summary, errors.Join(details...))}
}

func isUnknownManifest(err error) bool {
	response, ok := errors.AsType[*transport.Error](err)
	return ok && response.StatusCode == http.StatusNotFound &&
		slices.ContainsFunc(response.Errors, func(d transport.Diagnostic) bool { return d.Code == transport.ManifestUnknownErrorCode })
}

// order returns the servers to ask. A pull requests a path again only after a broken, stalled or corrupt response, so the
// server that sent it comes last.
func (f *failover) order(path string) []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.demote(f.served[path])
	return slices.Clone(f.servers)
}

func (f *failover) recordResult(server, path string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err != nil {
		f.demote(server)
		return
	}
	f.served[path] = server
}

// demote moves a server to the end of the list. The caller must hold mu.
func (f *failover) demote(server string) {
	if i := slices.Index(f.servers, server); i >= 0 {
		f.servers = append(slices.Delete(f.servers, i, i+1), server)
	}
}

// ask sends the request to one server. Any response other than the requested content is an error.
func (f *failover) ask(server string, req *http.Request) (*http.Response, error) {
	target, err := url.Parse(server + req.URL.Path)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	req = req.Clone(ctx)
	req.URL = target
	req.Host = ""
	timer := time.AfterFunc(f.opts.ResponseTimeout, func() { cancel(fmt.Errorf("no response within %s", f.opts.ResponseTimeout)) })
	resp, err := f.opts.Servers.Transport.RoundTrip(req)
	timer.Stop()
	if err != nil {
		cancel(err)
		return nil, context.Cause(ctx)
	}
	resp.Body = limitManifest(req, newStallReader(ctx, cancel, resp.Body, f.opts.StallTimeout))
	if err := responseError(resp); err != nil {
		return nil, errors.Join(err, resp.Body.Close())
	}
	return resp, nil
}

// responseError converts a server's response to an error. It returns nil for a successful response.
func responseError(resp *http.Response) error {
	err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent)
	if answer, ok := errors.AsType[*transport.Error](err); ok {
		answer.Request = nil // keeps the URL out of the text
	}
	return err
}

// allServersError is the error of a request that failed on every server.
type allServersError struct{ error }

func (u allServersError) Unwrap() error { return u.error }

// summarizeFailures reduces the servers' failures to one error that includes the next step.
func summarizeFailures(failures []error) error {
	anyIs := func(target error) bool {
		return slices.ContainsFunc(failures, func(err error) bool { return errors.Is(classify(err), target) })
	}
	switch {
	case anyIs(ErrNotFound):
		return problem.Errorf(problem.ImageNotPushed, "%w in the cluster's registry; upload it with holt push, or check its name", ErrNotFound)
	case anyIs(ErrUnauthorized):
		return problem.Errorf(problem.RegistryDeniedNode, "%w: the servers denied this node access", ErrUnauthorized)
	}
	return problem.Errorf(problem.RegistryUnavailable, "%w; see holt status", ErrNoServer)
}
