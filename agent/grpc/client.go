package grpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// Client calls one server. A method is named as /package.Service/Method. Every error is an *Error.
type Client struct {
	// Transport must speak HTTP/2.
	Transport *http.Transport
	// URL is the server's scheme and host.
	URL       string
	UserAgent string
	// MaxAnswer limits each answer, in bytes.
	MaxAnswer uint32
}

// Dial returns a client of a unix socket. It connects at the first call, and again after a connection has ended.
func Dial(socket string) *Client {
	transport := &http.Transport{
		Protocols:              cleartextHTTP2(),
		IdleConnTimeout:        30 * time.Second,
		DisableCompression:     true,
		MaxResponseHeaderBytes: 1 << 20,
		DialContext:            func(ctx context.Context, _, _ string) (net.Conn, error) { return dialSocket(ctx, socket) },
	}
	return &Client{Transport: transport, URL: "http://localhost", UserAgent: "holt", MaxAnswer: maxMessage}
}

func cleartextHTTP2() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	return &p
}

// Close closes the connections that carry no call.
func (c *Client) Close() { c.Transport.CloseIdleConnections() }

// Call sends a request, and decodes the answer into the struct that answer points to.
func (c *Client) Call(ctx context.Context, method string, request, answer any) error {
	answers := 0
	err := c.call(ctx, method, request, func(body io.Reader) error {
		if err := readFrame(body, c.MaxAnswer, answer); err != nil {
			return err
		}
		answers++
		if answers > 1 {
			return Errorf(Internal, "the server sent more than one answer")
		}
		return nil
	})
	if err == nil && answers == 0 {
		return Errorf(Internal, "the server sent no answer")
	}
	return err
}

// Stream sends a request, and calls receive with each answer. It returns nil if the server ends the stream without an error.
func Stream[Answer any](ctx context.Context, c *Client, method string, request any, receive func(*Answer)) error {
	return c.call(ctx, method, request, func(body io.Reader) error {
		var answer Answer
		err := readFrame(body, c.MaxAnswer, &answer)
		if err == nil {
			receive(&answer)
		}
		return err
	})
}

// call sends the message, and then calls read on the response body until it fails. io.EOF marks the normal end.
func (c *Client) call(ctx context.Context, method string, message any, read func(io.Reader) error) error {
	body, err := frame(message)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+method, bytes.NewReader(body))
	if err != nil {
		return Errorf(Internal, "%v", err)
	}
	request.Header = http.Header{"Content-Type": {contentType}, "Te": {"trailers"}, "User-Agent": {c.UserAgent}}
	if deadline, ok := ctx.Deadline(); ok { // rounded up, so that the server does not give up first; at most 8 digits
		millis := time.Until(deadline).Milliseconds() + 1
		millis = min(max(millis, 1), 99_999_999)
		request.Header.Set("Grpc-Timeout", fmt.Sprintf("%dm", millis))
	}
	response, err := c.Transport.RoundTrip(request)
	if err != nil {
		return localError(ctx, err)
	}
	defer response.Body.Close()
	if strings.HasPrefix(response.Header.Get("Content-Type"), contentType) {
		for err == nil {
			err = read(response.Body)
		}
		if err != io.EOF { // a wrapped EOF is a broken connection
			return localError(ctx, err)
		}
	}
	return readStatus(response)
}

// localError gives a code to a failure for which the server has sent no status.
func localError(ctx context.Context, err error) error {
	if _, ok := errors.AsType[*Error](err); ok && ctx.Err() == nil {
		return err
	}
	switch ctx.Err() {
	case context.DeadlineExceeded:
		return Errorf(DeadlineExceeded, "%v", ctx.Err())
	case context.Canceled:
		return Errorf(Canceled, "%v", ctx.Err())
	}
	return Errorf(Unavailable, "%v", err)
}
