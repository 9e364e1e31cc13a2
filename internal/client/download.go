package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// downloadAttempts bounds how often a download begins, so that a path that always breaks ends in an error.
const downloadAttempts = 5

// Download is a large GET that begins again if its connection breaks, for example because the virtual IP has moved.
type Download struct {
	Path, Query string
	// Receive is called once for each attempt. If it fails, it must discard what it has read.
	Receive func(io.Reader) error
	// Restarting is told why the download begins again. It may be nil.
	Restarting func(cause error)
}

// Download carries out d. An error of Receive is final, unless the connection has caused it.
func (c *Client) Download(ctx context.Context, d Download) error {
	for attempt := 1; ; attempt++ {
		stream, err := c.Stream(ctx, Request{Method: http.MethodGet, Path: d.Path, Query: d.Query})
		if err != nil {
			return err
		}
		body := &downloadBody{stream: stream}
		err = d.Receive(body)
		stream.Close()
		if err == nil || body.failure == nil || ctx.Err() != nil {
			return err
		}
		if attempt == downloadAttempts {
			return fmt.Errorf("the download broke off %d times; check the network, and the servers with holt status: %w", attempt, body.failure)
		}
		if d.Restarting != nil {
			d.Restarting(body.failure)
		}
	}
}

// downloadBody remembers a failure of the connection, which Receive may have turned into another error.
type downloadBody struct {
	stream  io.Reader
	failure error
}

func (b *downloadBody) Read(p []byte) (int, error) {
	n, err := b.stream.Read(p)
	if err != nil && err != io.EOF {
		b.failure = err
	}
	return n, err
}
