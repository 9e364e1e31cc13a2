package acme

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holt-project/holt/fsm"
)

const (
	// maxAttempts is how many certificates are worked on at once. One namespace may use half of these slots.
	maxAttempts          = 20
	maxNamespaceAttempts = maxAttempts / 2
	// maxSharedPause limits how long one certificate's Retry-After delays the others. The CA does not say whether a rate
	// limit applies to the whole account or to one domain.
	maxSharedPause = time.Minute
)

// pool runs attempts in the background. Only the loop calls its methods.
type pool struct {
	running     map[fsm.Key]*runningAttempt
	pausedUntil time.Time
	wg          sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	results map[fsm.Key]error
	wake    context.CancelFunc
}

type runningAttempt struct {
	attempt *attempt
	cancel  context.CancelFunc
}

func newPool() *pool {
	return &pool{running: map[fsm.Key]*runningAttempt{}, results: map[fsm.Key]error{}, wake: func() {}}
}

// admits reports whether an order for the hosts may start. Two orders for one host would disturb each other's challenge.
func (p *pool) admits(namespace string, hosts []string) bool {
	if len(p.running) >= maxAttempts {
		return false
	}
	inNamespace := 0
	for _, run := range p.running {
		if run.attempt.wanted.secret.Namespace == namespace {
			inNamespace++
		}
		if slices.ContainsFunc(hosts, func(host string) bool { return slices.Contains(run.attempt.hosts, host) }) {
			return false
		}
	}
	return inNamespace < maxNamespaceAttempts
}

// start runs the attempt in the background. Its error is stored until collect returns it.
func (p *pool) start(ctx context.Context, key fsm.Key, a *attempt) {
	ctx, cancel := context.WithCancel(ctx)
	p.running[key] = &runningAttempt{a, cancel}
	p.wg.Go(func() {
		defer cancel()
		err := a.run(ctx)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.results[key] = err
		p.wake()
	})
}

// untilNextResult returns a context that is canceled when an attempt finishes, or when this method is called again.
func (p *pool) untilNextResult(ctx context.Context) context.Context {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.wake()
	ctx, p.wake = context.WithCancel(ctx)
	return ctx
}

// collect returns the results of the attempts that have finished, and frees their slots.
func (p *pool) collect(now time.Time) map[fsm.Key]error {
	p.mu.Lock()
	defer p.mu.Unlock()
	results := p.results
	p.results = map[fsm.Key]error{}
	for key := range results {
		if last := &p.running[key].attempt.reply; last.rateLimited() {
			p.pausedUntil = latest(p.pausedUntil, earliest(last.retryAfter, now.Add(maxSharedPause)))
		}
		delete(p.running, key)
	}
	return results
}

// stop cancels all attempts and waits for them.
func (p *pool) stop() {
	for _, run := range p.running {
		run.cancel()
	}
	p.wg.Wait()
}
