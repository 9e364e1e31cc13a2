package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
	"github.com/holt-project/holt/internal/testkit/failpoint"
)

const (
	// attempts bounds how often a request, a connection or a blob that turned out corrupt is tried.
	attempts = 3
	// headway is how many bytes a connection has to bring so that its end does not count as a failed attempt.
	headway = 1 << 20
)

// download is a blob as a stream. If a connection breaks or stalls, the next one resumes at the same offset. A download
// belongs to one goroutine.
type download struct {
	ctx   context.Context
	fetch *fetch
	blob  ociv1.Descriptor

	body   io.ReadCloser // nil between connections
	read   int64         // bytes so far
	mark   int64         // of these, when the last connection ended
	failed int           // connections in a row that made no headway
}

// open gives a verified blob.
func (f *fetch) open(ctx context.Context, blob ociv1.Descriptor) io.ReadCloser {
	return verified(&download{ctx: ctx, fetch: f, blob: blob}, blob.Digest, blob.Size)
}

func (d *download) Read(p []byte) (int, error) {
	for {
		err := d.connect()
		if err == nil {
			var n int
			n, err = d.receive(p)
			if n > 0 || err == nil || err == io.EOF {
				return n, err
			}
		}
		if err := d.pause(err); err != nil {
			return 0, err
		}
	}
}

// receive reads from the connection. An error comes without bytes, and io.EOF only at the blob's end.
func (d *download) receive(p []byte) (int, error) {
	n, err := d.body.Read(p)
	d.read += int64(n)
	d.fetch.progress.done.Add(int64(n))
	switch {
	case n > 0:
		failpoint.Here(failpoint.LayerBegun)
		return n, nil // an error stays, and comes again
	case err == io.EOF && d.read < d.blob.Size:
		return 0, errors.New("the registry ended it early")
	}
	return 0, err
}

// pause waits before the next connection. It returns an error if the download must not be tried again.
func (d *download) pause(err error) error {
	err = errors.Join(err, d.Close())
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	if d.read-d.mark >= headway {
		d.failed = 0
	}
	d.mark = d.read
	d.failed++
	if d.failed >= attempts || permanent(err) || errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("after %d of %d bytes: %w", d.read, d.blob.Size, err)
	}
	d.fetch.store.log.Warn("a download goes on with another connection", "image", d.fetch.ref.String(), "blob", d.blob.Digest, "at", d.read, "error", err)
	return rest(d.ctx, d.fetch.store.opts.retryBackoff().After(d.failed))
}

// connect requests the rest of the blob, unless a connection is open.
func (d *download) connect() error {
	if d.body != nil {
		return nil
	}
	repo := d.fetch.ref.Context()
	url := fmt.Sprintf("https://%s/v2/%s/blobs/%s", repo.RegistryStr(), repo.RepositoryStr(), d.blob.Digest)
	req, err := http.NewRequestWithContext(d.ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	if d.read > 0 {
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", d.read, d.blob.Size-1)) // not every registry knows an open end
	}
	resp, err := d.fetch.client.Do(req)
	if err != nil {
		return err
	}
	if err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent); err != nil {
		if d.read > 0 && resp.StatusCode != http.StatusUnauthorized && resp.StatusCode < http.StatusInternalServerError {
			// It began to send a blob that it now denies, or not in this part: only the whole of it can help.
			err = fmt.Errorf("%w: the rest is refused: %v", ErrCorrupt, err)
		}
		return errors.Join(err, resp.Body.Close())
	}
	if err := d.align(resp); err != nil {
		return errors.Join(err, resp.Body.Close())
	}
	d.body = resp.Body
	return nil
}

// align checks that the response starts at the current offset. If the registry ignored the range, align skips the bytes
// already read.
func (d *download) align(resp *http.Response) error {
	if resp.StatusCode == http.StatusOK {
		_, err := io.CopyN(io.Discard, resp.Body, d.read)
		return err
	}
	var from int64
	if _, err := fmt.Sscanf(resp.Header.Get("Content-Range"), "bytes %d-", &from); err != nil || from != d.read {
		return fmt.Errorf("%w: the registry was asked for what follows byte %d and sends %q", ErrCorrupt, d.read, resp.Header.Get("Content-Range"))
	}
	return nil
}

func (d *download) Close() error {
	if d.body == nil {
		return nil
	}
	err := d.body.Close()
	d.body = nil
	return err
}

// connection is a response whose reads end when nothing arrives for a while. Only waiting for the registry counts: the
// reader may take its time.
type connection struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	body    io.ReadCloser
	timeout time.Duration
	timer   *time.Timer
}

// connect takes over a response to a request that cancel ends.
func connect(ctx context.Context, cancel context.CancelCauseFunc, body io.ReadCloser, timeout time.Duration) *connection {
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("nothing arrived for %s", timeout)) })
	timer.Stop()
	return &connection{ctx, cancel, body, timeout, timer}
}

func (c *connection) Read(p []byte) (int, error) {
	c.timer.Reset(c.timeout)
	n, err := c.body.Read(p)
	c.timer.Stop()
	if err != nil && err != io.EOF && context.Cause(c.ctx) != nil {
		err = context.Cause(c.ctx)
	}
	return n, err
}

func (c *connection) Close() error {
	c.timer.Stop()
	c.cancel(nil)
	_ = c.body.Close() // it was read to its end, or is given up
	return nil
}

// insist repeats try while it fails with ErrCorrupt, because the network may have damaged the content.
func insist(ctx context.Context, times int, retry backoff.Policy, try func() error) error {
	for n := 1; ; n++ {
		err := try()
		if n >= times || !errors.Is(err, ErrCorrupt) {
			return err
		}
		if err := rest(ctx, retry.After(n)); err != nil {
			return err
		}
	}
}

// rest waits a little longer than delay, and differently each time, so that nodes do not return together.
func rest(ctx context.Context, delay time.Duration) error {
	sleep.For(ctx, delay+rand.N(delay/4+1))
	return context.Cause(ctx)
}

// progress is how far a transfer is, in bytes as they are sent.
type progress struct{ done, total atomic.Int64 }
