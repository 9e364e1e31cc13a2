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
	// attempts limits how often Holt tries a request, a connection or a corrupt blob.
	attempts = 3
	// minProgress is how many bytes a connection must deliver to reset the count of failed attempts.
	minProgress = 1 << 20
)

// download streams one blob. If a connection breaks or stalls, the next one resumes at the same offset. A download is not
// safe for concurrent use.
type download struct {
	ctx   context.Context
	fetch *fetch
	blob  ociv1.Descriptor

	body              io.ReadCloser // nil between connections
	read              int64         // bytes so far
	readAtLastFailure int64         // the value of read when the last connection failed
	failed            int           // consecutive connections that delivered less than minProgress
}

// open returns a reader that downloads the blob and verifies it.
func (f *fetch) open(ctx context.Context, blob ociv1.Descriptor) io.ReadCloser {
	return verified(&download{ctx: ctx, fetch: f, blob: blob}, blob.Digest, blob.Size)
}

// Read reads the blob, and resumes it on a new connection after a failure. It returns an error other than io.EOF only when
// waitToRetry gives up.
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
		if err := d.waitToRetry(err); err != nil {
			return 0, err
		}
	}
}

// receive reads from the connection. It never returns both bytes and an error, and returns io.EOF only at the end of the
// blob.
func (d *download) receive(p []byte) (int, error) {
	n, err := d.body.Read(p)
	d.read += int64(n)
	d.fetch.progress.done.Add(int64(n))
	switch {
	case n > 0:
		failpoint.Here(failpoint.LayerBegun)
		return n, nil // if there was an error, the next read returns it again
	case err == io.EOF && d.read < d.blob.Size:
		return 0, errors.New("the registry closed the response early")
	}
	return 0, err
}

// waitToRetry closes the failed connection and waits before the next one. It returns an error if the download must not be
// retried.
func (d *download) waitToRetry(err error) error {
	err = errors.Join(err, d.Close())
	if d.ctx.Err() != nil {
		return context.Cause(d.ctx)
	}
	if d.read-d.readAtLastFailure >= minProgress {
		d.failed = 0
	}
	d.readAtLastFailure = d.read
	d.failed++
	if d.failed >= attempts || isPermanent(err) || errors.Is(err, ErrCorrupt) {
		return fmt.Errorf("after %d of %d bytes: %w", d.read, d.blob.Size, err)
	}
	d.fetch.store.log.Warn("resuming a download on a new connection",
		"image", d.fetch.ref.String(), "blob", d.blob.Digest, "at", d.read, "error", err)
	delay := d.fetch.store.opts.retryBackoff().After(d.failed)
	return sleepWithJitter(d.ctx, delay)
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
		req.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", d.read, d.blob.Size-1)) // some registries reject open ranges
	}
	resp, err := d.fetch.client.Do(req)
	if err != nil {
		return err
	}
	if err := transport.CheckError(resp, http.StatusOK, http.StatusPartialContent); err != nil {
		if d.read > 0 && resp.StatusCode != http.StatusUnauthorized && resp.StatusCode < http.StatusInternalServerError {
			// The registry served the start of this blob but rejects the rest, so the only option is to start over.
			err = fmt.Errorf("%w: the registry rejected the request to resume the download: %v", ErrCorrupt, err)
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
	contentRange := resp.Header.Get("Content-Range")
	var from int64
	if _, err := fmt.Sscanf(contentRange, "bytes %d-", &from); err != nil || from != d.read {
		return fmt.Errorf("%w: asked the registry to resume at byte %d, but it sent the range %q", ErrCorrupt, d.read, contentRange)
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

// stallReader is a response body whose reads fail when no data arrives within the timeout. Only the time spent waiting for
// the registry counts, so the caller may be slow.
type stallReader struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	body    io.ReadCloser
	timeout time.Duration
	timer   *time.Timer
}

// newStallReader wraps a response body. cancel must abort the request.
func newStallReader(ctx context.Context, cancel context.CancelCauseFunc, body io.ReadCloser, timeout time.Duration) *stallReader {
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("received no data for %s", timeout)) })
	timer.Stop()
	return &stallReader{ctx: ctx, cancel: cancel, body: body, timeout: timeout, timer: timer}
}

func (c *stallReader) Read(p []byte) (int, error) {
	c.timer.Reset(c.timeout)
	n, err := c.body.Read(p)
	c.timer.Stop()
	if err != nil && err != io.EOF && context.Cause(c.ctx) != nil {
		err = context.Cause(c.ctx)
	}
	return n, err
}

func (c *stallReader) Close() error {
	c.timer.Stop()
	c.cancel(nil)
	_ = c.body.Close() // the body was fully read or is being abandoned
	return nil
}

// retryCorrupt repeats try while it fails with ErrCorrupt, because the network may have damaged the content.
func retryCorrupt(ctx context.Context, times int, retry backoff.Policy, try func() error) error {
	for n := 1; ; n++ {
		err := try()
		if n >= times || !errors.Is(err, ErrCorrupt) {
			return err
		}
		if err := sleepWithJitter(ctx, retry.After(n)); err != nil {
			return err
		}
	}
}

// sleepWithJitter sleeps for delay plus a random extra of up to 25%, so that nodes do not all retry at once.
func sleepWithJitter(ctx context.Context, delay time.Duration) error {
	sleep.For(ctx, delay+rand.N(delay/4+1))
	return context.Cause(ctx)
}

// progress counts the bytes of a transfer as they are on the wire.
type progress struct{ done, total atomic.Int64 }
