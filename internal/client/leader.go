package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/sleep"
)

// PathLeader responds to a GET from any authenticated user once the server has reached its leader. It waits for a leader as
// long as any other request does, and then responds with 503 and no Retry-After.
const PathLeader = "/holt/v1/leader"

// startupTimeout is long enough for a server that has just started to either find a leader or report an outage.
const startupTimeout = 12 * time.Second

// RequireLeader fails if the servers have no leader, or with ErrNoAnswer if they are all unreachable or silent. A command
// calls it first if it would otherwise keep retrying through an outage. All other errors are ignored and left for the command
// to find.
func (c *Client) RequireLeader(ctx context.Context) error {
	began := time.Now()
	for {
		err := c.Do(ctx, Request{Method: http.MethodGet, Path: PathLeader}, nil)
		if errors.Is(err, ErrNoAnswer) {
			return err
		}
		if !apierrors.IsServiceUnavailable(err) {
			return nil
		}
		// A 503 with a suggested delay comes from a server that is starting, and is retried. If that lasts beyond
		// startupTimeout, the result is nil, unless ctx is done. Any other 503 is final.
		if _, starting := apierrors.SuggestsClientDelay(err); !starting {
			return err
		}
		if time.Since(began) > startupTimeout || !sleep.For(ctx, roundDelay) {
			return ctx.Err()
		}
	}
}
