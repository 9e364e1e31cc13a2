package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// maxResponse limits the size of a response body.
	maxResponse = 256 << 20
	// errorBodyTimeout limits the wait for the body of an error response, so that a server which never ends it cannot hide the error.
	errorBodyTimeout = 5 * time.Second
)

// Request is one call.
type Request struct {
	Method, Path string
	// Query is appended to the path, without the question mark.
	Query string
	// Body is encoded as JSON, with three exceptions. A []byte is sent unchanged, and nil sends no body. A func()
	// (io.ReadCloser, error) is called once for each server that is tried, and its reader is streamed.
	Body any
	// ContentType is the media type of the body. The default is application/json.
	ContentType string
	// Header holds extra headers, which override the client's own. It may ask for an upgrade to a WebSocket.
	Header http.Header
	// Idempotent marks a write that does no harm when it is carried out twice, such as a server-side apply or a dry run.
	// If its connection breaks, it is repeated.
	Idempotent bool
	// Resumable says that the caller starts a broken stream again by itself. Such a stream ends soon after its server falls
	// silent, even in a client of NewWithTimeout.
	Resumable bool
}

func (r Request) safeToRepeat() bool { return r.Method == http.MethodGet || r.Idempotent }

// Do sends a request and decodes the JSON response into out, unless out is nil. A status other than 2xx becomes an error of
// k8s.io/apimachinery/pkg/api/errors.
func (c *Client) Do(ctx context.Context, r Request, out any) error {
	data, err := c.readResponse(ctx, r)
	if err != nil || out == nil {
		return err
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("%s %s: cannot decode the response: %w", r.Method, r.Path, err)
	}
	return nil
}

// Fetch returns the raw body of a GET of path.
func (c *Client) Fetch(ctx context.Context, path string) ([]byte, error) {
	return c.readResponse(ctx, Request{Method: http.MethodGet, Path: path})
}

// readResponse returns the whole body. A truncated body counts as no response, so a read request is retried.
func (c *Client) readResponse(ctx context.Context, r Request) ([]byte, error) {
	var data []byte
	_, err := c.send(ctx, r, func(body io.Reader) (err error) {
		data, err = io.ReadAll(io.LimitReader(body, maxResponse+1))
		return err
	})
	if err == nil && len(data) > maxResponse {
		return nil, fmt.Errorf("%s %s: the response is longer than %d bytes", r.Method, r.Path, maxResponse)
	}
	return data, err
}

// Stream is like Do, but returns the body as a stream. The caller must close it.
func (c *Client) Stream(ctx context.Context, r Request) (io.ReadCloser, error) {
	resp, err := c.Send(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Send is like Stream, but returns the whole response. It tries each server, starting with the one that responded last.
func (c *Client) Send(ctx context.Context, r Request) (*http.Response, error) {
	return c.send(ctx, r, nil)
}

// encode returns a function that opens the body again for each server that is tried. net/http closes the reader.
func encode(body any) (func() (io.Reader, error), error) {
	var data []byte
	switch b := body.(type) {
	case func() (io.ReadCloser, error):
		return func() (io.Reader, error) { return b() }, nil
	case nil:
	case []byte:
		data = b
	default:
		var err error
		data, err = json.Marshal(b)
		if err != nil {
			return nil, err
		}
	}
	return func() (io.Reader, error) { return bytes.NewReader(data), nil }, nil
}

// statusError converts an error response into a Kubernetes status error.
func statusError(resp *http.Response) error {
	giveUp := time.AfterFunc(errorBodyTimeout, func() { _ = resp.Body.Close() }) // it only interrupts the read
	defer giveUp.Stop()
	data, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20)) // after a read error, the message shows the part that arrived
	var s metav1.Status
	if json.Unmarshal(data, &s) == nil && s.Kind == "Status" {
		s.Code = int32(resp.StatusCode) // the HTTP status overrides the code in the body
		return apierrors.FromObject(&s)
	}
	reason := strings.TrimSpace(string(data))
	var joinError struct{ Error string } // join.Refusal; that package imports this one
	if json.Unmarshal(data, &joinError) == nil && joinError.Error != "" {
		reason = joinError.Error
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: int32(resp.StatusCode),
		Message: fmt.Sprintf("%s: %s", resp.Status, reason),
	}}
}
