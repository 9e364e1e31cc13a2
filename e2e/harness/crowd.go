package harness

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// crowdRequestTime is how long whoami works on each request of a Crowd. It dwarfs the gap between two requests.
const crowdRequestTime = 500 * time.Millisecond

// Crowd is a number of clients that each keep one request to a whoami open. Each request has a connection of its own.
type Crowd struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	client  *http.Client
	site    string
	clients sync.WaitGroup

	mu      sync.Mutex
	pods    map[string]bool // that have answered
	serving []time.Time     // since when each of them has served
}

// NewCrowd returns a Crowd without clients, which will dial the address for a site such as https://web.test. It accepts any
// certificate. The caller must call Stop.
func NewCrowd(ctx context.Context, address, site string) *Crowd {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	c := &Crowd{client: &http.Client{Timeout: loadTimeout, Transport: transport}, site: site, pods: map[string]bool{}}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	return c
}

// Add starts clients at once. Their first requests differ in length, so that the later ones do not all end together.
func (c *Crowd) Add(clients int) {
	for i := range clients {
		c.clients.Go(func() {
			c.ask(crowdRequestTime * time.Duration(i+1) / time.Duration(clients))
			for c.ctx.Err() == nil {
				c.ask(crowdRequestTime)
			}
		})
	}
}

func (c *Crowd) ask(work time.Duration) {
	a, err := ask(c.ctx, c.client, fmt.Sprintf("%s/slow?ms=%d", c.site, work.Milliseconds()), nil)
	if err != nil {
		c.cancel(err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.pods[a.Pod] {
		c.pods[a.Pod] = true
		c.serving = append(c.serving, time.Now().Add(-work))
	}
}

// AwaitPods waits until that many different pods have answered, and returns when the last of them began to work on a request.
// It fails as soon as a request has.
func (c *Crowd) AwaitPods(want int) (time.Time, error) {
	for {
		c.mu.Lock()
		serving := slices.Clone(c.serving)
		c.mu.Unlock()
		switch {
		case c.ctx.Err() != nil:
			return time.Time{}, fmt.Errorf("%d of %d pods have answered: %w", len(serving), want, context.Cause(c.ctx))
		case len(serving) >= want:
			return slices.MaxFunc(serving[:want], time.Time.Compare), nil
		}
		Sleep(c.ctx, 50*time.Millisecond)
	}
}

// Stop ends all clients.
func (c *Crowd) Stop() {
	c.cancel(nil)
	c.clients.Wait()
}
