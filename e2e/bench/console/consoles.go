package main

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/gorilla/websocket"
	"golang.org/x/sync/errgroup"

	"github.com/holt-project/holt/e2e/bench/peers/work"
	"github.com/holt-project/holt/e2e/harness"
)

// poll is a request that a screen repeats. Without a pause it is a stream.
type poll struct {
	path, query string
	pause       time.Duration
}

// screens returns the requests of Home twice, Apps, an app of the rollout, and Timeline, besides the live stream.
func screens() [][]poll {
	const (
		app   = "default/deployment/app-0"
		types = "type=created,edited,deleted,rollout,scaled,restart,unhealthy,healthy&limit="
	)
	changes := func(query string) poll { return poll{"history/changes", types + query, 2 * time.Second} }
	subjects := "range=hour"
	for n := range apps {
		subjects += fmt.Sprint("&subject=app/default/deployment/app-", n)
	}
	return [][]poll{{changes("100")}, {changes("100")}, {{"history/metrics", subjects, 10 * time.Second}}, {changes("2000")},
		{{"console/app", "id=" + app, 1500 * time.Millisecond}, changes("1000&app=" + app),
			{"history/metrics", "subject=app/" + app, 10 * time.Second}, {"history/logs", "follow=true&app=" + app, 0}}}
}

// openConsoles makes the requests of n pages until stop is called. Real tabs would take all cores, and slow the rollout down.
func (c *cluster) openConsoles(ctx context.Context, n int) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var group errgroup.Group
	all := screens()
	for i := range n {
		for _, p := range append(all[i%len(all)], poll{path: "console/live"}) {
			group.Go(func() error {
				err := c.repeat(ctx, p)
				if ctx.Err() == nil {
					return fmt.Errorf("%s: %w", p.path, err)
				}
				return nil
			})
		}
		harness.Sleep(ctx, 100*time.Millisecond)
	}
	return func() error {
		cancel()
		return group.Wait()
	}
}

func (c *cluster) repeat(ctx context.Context, p poll) (err error) {
	if p.pause == 0 {
		return c.follow(ctx, strings.Replace(c.client.Base(), "https", "wss", 1)+"/holt/v1/"+p.path+"?"+p.query)
	}
	for n := 0; err == nil; harness.Sleep(ctx, p.pause) {
		query := p.query
		n++
		if p.path == "history/changes" && n%15 != 1 { // the page mostly asks only for new changes
			query += "&since=" + time.Now().Add(-2*p.pause).UTC().Format(time.RFC3339)
		}
		_, err = c.client.Do(ctx, work.Request{Method: http.MethodGet, Path: "/holt/v1/" + p.path, Query: query})
	}
	return err
}

func (c *cluster) follow(ctx context.Context, url string) error {
	dialer := websocket.Dialer{TLSClientConfig: c.server.TLS().Clone()}
	dialer.TLSClientConfig.NextProtos = nil
	conn, _, err := dialer.DialContext(ctx, url, nil)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	for err == nil {
		_, _, err = conn.NextReader() // skips the rest of the last message
	}
	return err
}
