package sites

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/sites/feed"
	"github.com/holt-project/holt/internal/sleep"
)

// feedBackoff sets the delay before the feed is requested again.
var feedBackoff = backoff.Policy{First: 20 * time.Millisecond, Max: 3 * time.Second}

// follow sends the feed's batches until ctx ends. Whenever the stream fails or ends, it logs the reason and reconnects
// after a delay.
func follow(ctx context.Context, api API, batches chan<- feed.Batch, log *slog.Logger) {
	digest := ""
	for delay := feedBackoff.First; ; delay = feedBackoff.Next(delay) {
		body, err := api.Stream(ctx, client.Request{Method: http.MethodGet, Path: feed.Path, Query: url.Values{feed.DigestParameter: {digest}}.Encode()})
		if err == nil {
			err = feed.Read(body, func(b feed.Batch) {
				digest = b.Digest
				delay = feedBackoff.First
				send(ctx, batches, b)
			})
			_ = body.Close() // it was only read
		}
		if ctx.Err() != nil {
			return
		}
		level := slog.LevelWarn
		if err == nil { // servers close old streams
			level = slog.LevelDebug
		}
		log.Log(ctx, level, "the stream of Ingress and Gateway updates was interrupted; will reconnect", "error", err)
		sleep.For(ctx, backoff.Jitter(delay)) // if ctx ends first, the next round returns
	}
}
