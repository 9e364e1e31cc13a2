package image

import (
	"context"
	"sync"
)

// pullKey identifies the pulls that may share a transfer. It includes the credentials, so a caller never gets an image that
// was fetched with another caller's credentials.
type pullKey struct {
	ref  string
	auth Auth
}

// pull is a transfer that several callers wait for.
type pull struct {
	cancel   context.CancelFunc
	progress progress
	waiters  int // guarded by pulls.mu
	done     chan struct{}
	img      Image // set before done is closed, as is err
	err      error
}

// pulls tracks the pulls in progress. Its methods may be called concurrently.
type pulls struct {
	// ctx is canceled when the store closes, and work waits for the pulls' goroutines.
	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup

	mu     sync.Mutex // guards the rest
	closed bool
	byKey  map[pullKey]*pull
}

func newPulls() *pulls {
	ctx, cancel := context.WithCancel(context.Background())
	return &pulls{ctx: ctx, cancel: cancel, byKey: map[pullKey]*pull{}}
}

// close cancels the pulls and waits for them. It reports whether this was the first call.
func (all *pulls) close() bool {
	all.mu.Lock()
	first := !all.closed
	all.closed = true
	all.mu.Unlock()
	all.cancel()
	all.work.Wait()
	return first
}

// join joins the pull for key, starting it if there is none. The image or the error of transfer is stored in the pull, and
// wait returns it to each caller.
func (all *pulls) join(key pullKey, transfer func(context.Context, *progress) (Image, error)) (*pull, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.closed {
		return nil, ErrClosed
	}
	if p := all.byKey[key]; p != nil {
		p.waiters++
		return p, nil
	}
	ctx, cancel := context.WithCancel(all.ctx)
	p := &pull{cancel: cancel, waiters: 1, done: make(chan struct{})}
	all.byKey[key] = p
	all.work.Go(func() {
		defer cancel()
		p.img, p.err = transfer(ctx, &p.progress)
		all.mu.Lock()
		all.forget(key, p)
		all.mu.Unlock()
		close(p.done)
	})
	return p, nil
}

// wait returns the pull's result, or gives up when ctx ends. The last caller that gives up cancels the pull.
func (all *pulls) wait(ctx context.Context, key pullKey, p *pull) (Image, error) {
	select {
	case <-p.done:
		return p.img, p.err
	case <-ctx.Done():
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	p.waiters--
	if p.waiters == 0 {
		p.cancel()
		all.forget(key, p) // the next caller starts a new pull
	}
	return Image{}, context.Cause(ctx)
}

// Progress returns the bytes received and the total bytes of a pull in progress, both compressed. It returns zeros if there
// is no such pull, or if its size is not known yet.
func (s *Store) Progress(ref string) (done, total int64) {
	full, err := Normalize(ref)
	if err != nil {
		return 0, 0
	}
	s.pulls.mu.Lock()
	defer s.pulls.mu.Unlock()
	for key, p := range s.pulls.byKey {
		if key.ref == full {
			return p.progress.done.Load(), p.progress.total.Load()
		}
	}
	return 0, 0
}

// forget removes p, unless a newer pull has replaced it. The caller must hold mu.
func (all *pulls) forget(key pullKey, p *pull) {
	if all.byKey[key] == p {
		delete(all.byKey, key)
	}
}
