package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/server/registry/blobs"
)

const (
	// A server has askTimeout to say whether it has a blob. It only has askDeadTimeout if gossip considers it dead.
	askTimeout     = 10 * time.Second
	askDeadTimeout = 500 * time.Millisecond
	// StallTimeout aborts a transfer that makes no progress.
	StallTimeout = time.Minute
)

// ErrUnknown means that a blob was not found.
var ErrUnknown = errors.New("no reachable server has the blob")

var errNoAnswer = errors.New("does not answer")

func (r *Replica) request(ctx context.Context, method string, s Server, k blobs.Key, header http.Header, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, s.URL+Path+k.Space+"/"+k.Digest, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, header)
	return r.Transport.RoundTrip(req)
}

// holder is a server's answer about a blob. err is ErrUnknown if the server lacks the blob, or errNoAnswer.
type holder struct {
	Server
	size int64
	err  error
	// restoring is the answer to headerRestoring.
	restoring bool
}

// locate returns the first other server that has the blob. If it finds none and ctx has ended, it returns ctx's error. Any
// other error wraps ErrUnknown, and also errNoAnswer if a server has not answered.
func (r *Replica) locate(ctx context.Context, k blobs.Key, except ...string) (holder, error) {
	others := slices.DeleteFunc(r.Servers(), func(s Server) bool { return s.Name == r.Name || slices.Contains(except, s.Name) })
	answers := make(chan holder, len(others))
	for _, s := range others {
		go func() { answers <- r.ask(ctx, s, k) }()
	}
	failure := fmt.Errorf("%w %s", ErrUnknown, k.Digest)
	for range others {
		h := <-answers
		// The only other error is ErrUnknown, which failure wraps already.
		switch h.err {
		case nil:
			return h, nil
		case errNoAnswer:
			failure = fmt.Errorf("%w; server %s %w", failure, h.Name, errNoAnswer)
		}
	}
	if err := ctx.Err(); err != nil {
		return holder{}, err
	}
	return holder{}, failure
}

// ask asks a server whether it has the blob. A failed request or an unexpected status is reported as errNoAnswer.
func (r *Replica) ask(ctx context.Context, s Server, k blobs.Key) holder {
	return r.askWith(ctx, s, k, nil)
}

func (r *Replica) askWith(ctx context.Context, s Server, k blobs.Key, header http.Header) holder {
	timeout := askTimeout
	// A server that has just offered blobs is alive, even if gossip has yet to say so, as it may after a start.
	offered, _ := r.lastOffer.Load(s.Name)
	lastOffer, _ := offered.(time.Time)
	if !s.Alive && time.Since(lastOffer) > askTimeout {
		timeout = askDeadTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if resp, err := r.request(ctx, http.MethodHead, s, k, header, nil); err == nil {
		defer resp.Body.Close()
		switch resp.StatusCode {
		case http.StatusOK:
			return holder{Server: s, size: resp.ContentLength}
		case http.StatusNotFound:
			return holder{Server: s, err: ErrUnknown, restoring: resp.Header.Get(headerRestoring) != ""}
		}
	}
	return holder{Server: s, err: errNoAnswer}
}

// Size returns the size of a blob that any server has.
func (r *Replica) Size(ctx context.Context, k blobs.Key) (int64, error) {
	if size, ok := r.Blobs.Hold(k); ok {
		return size, nil
	}
	h, err := r.locate(ctx, k)
	return h.size, err
}

// obtain fetches the blobs for which has does not report the right size. It continues after a failure, and returns the
// first error.
func (r *Replica) obtain(ctx context.Context, space string, list []images.Blob, has func(blobs.Key) (int64, bool)) (failure error) {
	for _, b := range list {
		k := blobs.Key{Space: space, Digest: b.Digest}
		if size, ok := has(k); ok && size == b.Size {
			continue
		}
		result := r.fetches.DoChan(space+b.Digest, func() (any, error) { return nil, r.fetch(k) })
		select {
		case done := <-result:
			if failure == nil {
				failure = done.Err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return failure
}

// fetch tries each server that has the blob. After a failed download it moves on to the next one, unless this server has
// no room, which is final.
func (r *Replica) fetch(k blobs.Key) (failure error) {
	if err := r.slots.Acquire(r.life, 1); err != nil {
		return err
	}
	defer r.slots.Release(1)
	var tried []string
	for {
		h, err := r.locate(r.life, k, tried...)
		if err != nil {
			if failure != nil {
				return failure // a failed download says more than that no other server has the blob
			}
			return err
		}
		err = r.download(h, k)
		if err == nil || errors.Is(err, blobs.ErrNoRoom) {
			return err
		}
		tried = append(tried, h.Name)
		failure = fmt.Errorf("fetch from server %s: %v", h.Name, err)
	}
}

// download copies a blob from another server. If it fails, the deferred Close discards the partial file.
func (r *Replica) download(from holder, k blobs.Key) error {
	w, err := r.Create(blobs.Owner{Space: k.Space}) // no share applies, because the other server has accepted the blob
	if err != nil {
		return err
	}
	defer w.Close()
	ctx, cancel := context.WithCancelCause(r.life)
	defer cancel(nil)
	stall := time.AfterFunc(StallTimeout, func() { cancel(errors.New("the transfer has stalled")) })
	defer stall.Stop()
	resp, err := r.request(ctx, http.MethodGet, from.Server, k, nil, nil)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	if err := w.Append(BeforeRead{resp.Body, func() { stall.Reset(StallTimeout) }}, from.size); err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		return err
	}
	return w.Commit(k)
}

// BeforeRead is a reader that calls Do before each read, to move a deadline.
type BeforeRead struct {
	io.Reader
	Do func()
}

func (b BeforeRead) Read(p []byte) (int, error) {
	b.Do()
	return b.Reader.Read(p)
}

// Open reads a blob. It fetches the blob first if this server lacks it.
func (r *Replica) Open(ctx context.Context, space string, b images.Blob) (*blobs.Reader, error) {
	if err := r.obtain(ctx, space, []images.Blob{b}, r.Blobs.Stat); err != nil {
		return nil, err
	}
	return r.Blobs.Read(blobs.Key{Space: space, Digest: b.Digest})
}
