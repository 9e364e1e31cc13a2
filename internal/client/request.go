package client

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// maxResponse bounds what a response may hold: 256 MiB.
const maxResponse = 256 << 20

// Request is one call.
type Request struct {
	Method, Path string
	// Query is appended to the path, without the question mark.
	Query string
	// Body is sent as JSON, or as it is if it is a []byte; nil sends nothing. A func() (io.ReadCloser, error) is called
	// for each server that is tried, and what it opens is sent as it is read.
	Body any
	// ContentType is the body's; empty means application/json.
	ContentType string
	// Header has further headers, which replace the client's own. It may ask for an upgrade to a WebSocket.
	Header http.Header
	// Idempotent marks a write that does no harm when it is carried out twice, such as a server-side apply or a dry run.
	// If its connection breaks, it is repeated.
	Idempotent bool
	// Resumable says that the caller starts a broken stream again by itself. Such a stream ends soon after its server falls
	// silent, even in a client of NewPatient.
	Resumable bool
}

func (r Request) safeToRepeat() bool { return r.Method == http.MethodGet || r.Idempotent }

// Do carries out a request and decodes the JSON answer into out, unless out is nil. An answer other than 2xx is an
// error of k8s.io/apimachinery/pkg/api/errors.
func (c *Client) Do(ctx context.Context, r Request, out any) error {
	data, err := c.readAnswer(ctx, r)
	if err != nil || out == nil {
		return err
	}
	if err := json.Unmarshal(data, out); err != nil {
		return fmt.Errorf("%s %s: the answer is not what was asked for: %w", r.Method, r.Path, err)
	}
	return nil
}

// Fetch reads what is at path, as it is.
func (c *Client) Fetch(ctx context.Context, path string) ([]byte, error) {
	return c.readAnswer(ctx, Request{Method: http.MethodGet, Path: path})
}

// readAnswer returns the whole body. A body that breaks off counts as no answer, so a read is repeated.
func (c *Client) readAnswer(ctx context.Context, r Request) ([]byte, error) {
	var data []byte
	_, err := c.send(ctx, r, func(body io.Reader) (err error) {
		data, err = io.ReadAll(io.LimitReader(body, maxResponse+1))
		return err
	})
	if err == nil && len(data) > maxResponse {
		return nil, fmt.Errorf("%s %s: the answer is longer than %d bytes", r.Method, r.Path, maxResponse)
	}
	return data, err
}

// Stream is Do for answers that go on. The caller closes the reader.
func (c *Client) Stream(ctx context.Context, r Request) (io.ReadCloser, error) {
	resp, err := c.Send(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// Send is Stream with the whole response. It tries each server, beginning with the server that answered last.
func (c *Client) Send(ctx context.Context, r Request) (*http.Response, error) {
	return c.send(ctx, r, nil)
}

// encode returns a function that opens the body once more for each server. The http package closes what it gets.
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
		if data, err = json.Marshal(b); err != nil {
			return nil, err
		}
	}
	return func() (io.Reader, error) { return bytes.NewReader(data), nil }, nil
}

// statusError turns an error answer into the error that the server meant.
func statusError(resp *http.Response) error {
	data, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20)) // what did not arrive is not in the message
	var s metav1.Status
	if json.Unmarshal(data, &s) == nil && s.Kind == "Status" {
		s.Code = int32(resp.StatusCode) // what was said, whatever is written in it
		return apierrors.FromObject(&s)
	}
	reason := strings.TrimSpace(string(data))
	var ofJoinRoute struct{ Error string } // join.Refusal; that package imports this one
	if json.Unmarshal(data, &ofJoinRoute) == nil && ofJoinRoute.Error != "" {
		reason = ofJoinRoute.Error
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status: metav1.StatusFailure, Code: int32(resp.StatusCode),
		Message: fmt.Sprintf("%s: %s", resp.Status, reason),
	}}
}
