package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// downloadAttempts limits the attempts, so that a download over a connection that always breaks eventually fails.
const downloadAttempts = 5

// Download is a large GET that starts over if its connection breaks, for example because the virtual IP has moved.
type Download struct {
	Path, Query string
	// Receive is called once for each attempt. If it fails, it must discard what it has read.
	Receive func(io.Reader) error
	// Restarting, if set, is called with the cause before the download starts over.
	Restarting func(cause error)
}

// Download runs d. It does not retry after an error from Receive, unless a broken connection caused that error.
func (c *Client) Download(ctx context.Context, d Download) error {
	for attempt := 1; ; attempt++ {
		stream, err := c.Stream(ctx, Request{Method: http.MethodGet, Path: d.Path, Query: d.Query})
		if err != nil {
			return err
		}
		body := &downloadBody{stream: stream}
		err = d.Receive(body)
		// Closing a response that was only read cannot lose data, so its error is ignored.
		stream.Close()
		if err == nil || body.failure == nil || ctx.Err() != nil {
			return err
		}
		if attempt == downloadAttempts {
			return fmt.Errorf("the download was interrupted %d times; check the network and run holt status: %w", attempt, body.failure)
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

// Read also keeps a read error in b.failure, so that Download can tell a broken connection from a failure of Receive.
func (b *downloadBody) Read(p []byte) (int, error) {
	n, err := b.stream.Read(p)
	if err != nil && err != io.EOF {
		b.failure = err
	}
	return n, err
}
