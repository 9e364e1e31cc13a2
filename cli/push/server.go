package push

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/imagefile"
)

const (
	// stallTimeout is how long a server may neither read nor answer.
	stallTimeout = 30 * time.Second
	// commitTimeout replaces it for a PUT, in which the server copies content to its peers. Pings notice a dead server earlier.
	commitTimeout = 10 * time.Minute
)

var errStalled = errors.New("the server or the connection has stalled")

// server is the registry of one server, as an http.RoundTripper.
type server struct {
	url       string
	transport http.RoundTripper
}

// ask sends a request without a body.
// An error response is returned as an error, along with its body.
func (s server) ask(ctx context.Context, method, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+images.Host+path, nil)
	if err != nil {
		return nil, err
	}
	resp, body, err := s.exchange(req)
	if err != nil {
		return nil, err
	}
	return body, errorFromResponse(resp, body)
}

// RoundTrip turns error responses into errors, except for the 404 of a HEAD, which the library expects.
func (s server) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, body, err := s.exchange(req)
	if err != nil {
		return nil, err
	}
	err = errorFromResponse(resp, body)
	isMissingBlob := req.Method == http.MethodHead && errors.Is(err, ErrNotFound)
	if err != nil && !isMissingBlob {
		return nil, err
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// exchange sends a request and reads the whole answer. A slow upload may take any time, as long as it makes progress.
func (s server) exchange(req *http.Request) (*http.Response, []byte, error) {
	timeout := stallTimeout
	if req.Method == http.MethodPut {
		timeout = commitTimeout
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	defer cancel(nil)
	watchdog := time.AfterFunc(timeout, func() { cancel(errStalled) })
	defer watchdog.Stop()
	req = req.WithContext(ctx)
	if req.ContentLength > 0 {
		req.Body = watchedBody{req.Body, func() { watchdog.Reset(timeout) }}
	}
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil { // such as errStalled
			return nil, nil, cause
		}
		return nil, nil, err
	}
	defer resp.Body.Close()
	if req.Method == http.MethodHead && !isTemporary(resp.StatusCode) && resp.StatusCode != http.StatusOK {
		// A response to HEAD has no message. Treat the blob as missing, so that the upload gets the error with its message.
		resp.StatusCode = http.StatusNotFound
	}
	var body bytes.Buffer
	if err := imagefile.Copy(ctx, &body, resp.Body, imagefile.MaxMetadata); err != nil {
		return nil, nil, err
	}
	return resp, body.Bytes(), nil
}

// watchedBody reports each read.
type watchedBody struct {
	io.ReadCloser
	moved func()
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.moved()
	return b.ReadCloser.Read(p)
}
