package rollout

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holt-project/holt/internal/client"
)

// progressInterval is the time between two lines about an upload that is still under way.
const progressInterval = 10 * time.Second

// stage uploads the binary to the member, unless the member has it from an earlier run. The member checks the binary.
func (r *rollout) stage(ctx context.Context, m *member) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	b := r.Binaries[m.Arch]
	if m.Staged == b.Sum {
		return nil
	}
	r.out.Printf("%s: uploading %s (%s, %d MiB)", m, b.Path, b.Arch, mebibytes(b.Size))
	if err := r.retry(ctx, retryTimeout, func() error { return r.upload(ctx, m, b) }); err != nil {
		r.out.Printf("%s: the upload has failed", m)
		return fmt.Errorf("%s: %w", m, err)
	}
	r.out.Printf("%s: has accepted the binary", m)
	return nil
}

// upload makes one attempt, and prints its progress.
func (r *rollout) upload(ctx context.Context, m *member, b Binary) error {
	var sent atomic.Int64
	var wg sync.WaitGroup
	done := make(chan struct{})
	defer wg.Wait()
	defer close(done)
	wg.Go(func() { r.printProgress(m, &sent, b.Size, done) })
	open := func() (io.ReadCloser, error) { // for each server that the client tries
		sent.Store(0)
		f, err := os.Open(b.Path)
		if err != nil {
			return nil, err
		}
		return countingReader{f, &sent}, nil
	}
	return r.do(ctx, client.Request{Method: http.MethodPut, Path: m.path(), Query: fmt.Sprintf("%s&size=%d", b.query(), b.Size),
		ContentType: "application/octet-stream", Body: open}, nil)
}

func (r *rollout) printProgress(m *member, sent *atomic.Int64, size int64, done <-chan struct{}) {
	for {
		select {
		case <-time.After(progressInterval):
		case <-done:
			return
		}
		if n := sent.Load(); n < size {
			r.out.Printf("%s: %d of %d MiB sent", m, n>>20, mebibytes(size))
		} else {
			r.out.Printf("%s: all sent; waiting for the machine to check the binary", m)
		}
	}
}

// mebibytes rounds up.
func mebibytes(size int64) int64 { return (size + 1<<20 - 1) >> 20 }

type countingReader struct {
	io.ReadCloser
	count *atomic.Int64
}

func (c countingReader) Read(b []byte) (int, error) {
	n, err := c.ReadCloser.Read(b)
	c.count.Add(int64(n))
	return n, err
}
