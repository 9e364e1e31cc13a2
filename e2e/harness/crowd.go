package harness

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"
)

// crowdRequestTime is how long whoami works on each request of a Crowd.
const crowdRequestTime = 100 * time.Millisecond

// Crowd is a number of clients that each keep one request to a whoami open. Each request has a connection of its own.
type Crowd struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	client  *http.Client
	url     string
	clients sync.WaitGroup

	mu   sync.Mutex
	pods map[string]bool // that have answered
}

// NewCrowd returns a Crowd without clients, which will dial the address for a site such as https://web.test. It accepts any
// certificate. The caller must call Stop.
func NewCrowd(ctx context.Context, address, site string) *Crowd {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	c := &Crowd{client: &http.Client{Timeout: loadTimeout, Transport: transport}, pods: map[string]bool{}}
	c.url = fmt.Sprintf("%s/slow?ms=%d", site, crowdRequestTime.Milliseconds())
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	return c
}

// Add starts clients. They arrive within the time of one request, so that their requests do not all end together.
func (c *Crowd) Add(clients int) {
	for i := range clients {
		c.clients.Go(func() {
			Sleep(c.ctx, crowdRequestTime*time.Duration(i)/time.Duration(clients))
			for c.ctx.Err() == nil {
				c.ask()
			}
		})
	}
}

func (c *Crowd) ask() {
	a, err := ask(c.ctx, c.client, c.url, nil)
	if err != nil {
		c.cancel(err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pods[a.Pod] = true
}

// AwaitPods returns once that many different pods have answered. It fails as soon as a request has.
func (c *Crowd) AwaitPods(want int) error {
	for {
		c.mu.Lock()
		answered := len(c.pods)
		c.mu.Unlock()
		switch {
		case c.ctx.Err() != nil:
			return fmt.Errorf("%d of %d pods have answered: %w", answered, want, context.Cause(c.ctx))
		case answered >= want:
			return nil
		}
		Sleep(c.ctx, 5*time.Millisecond)
	}
}

// Stop ends all clients.
func (c *Crowd) Stop() {
	c.cancel(nil)
	c.clients.Wait()
}
