package client

import (
	"context"
	"errors"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/sleep"
)

// PathLeader answers a GET of any known user once the server has reached its leader. It waits as long as any other request does, and
// then answers 503 without Retry-After.
const PathLeader = "/holt/v1/leader"

// startingWait is long enough for a server that has just started to either find a leader or report an outage.
const startingWait = 12 * time.Second

// RequireLeader fails if the servers have no leader or stay silent. It is for the start of a command that would otherwise keep trying
// through an outage. It leaves all other errors to the command, among them that of an older server, which lacks the route.
func (c *Client) RequireLeader(ctx context.Context) error {
	for began := time.Now(); ; {
		err := c.Do(ctx, Request{Method: http.MethodGet, Path: PathLeader}, nil)
		if errors.Is(err, ErrNoAnswer) && errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if !apierrors.IsServiceUnavailable(err) {
			return nil
		}
		if _, starting := apierrors.SuggestsClientDelay(err); !starting {
			return err
		}
		if time.Since(began) > startingWait || !sleep.For(ctx, roundPause) {
			return ctx.Err()
		}
	}
}
