package client

import (
	"context"
	"errors"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// PathLeader answers a GET of any known user once the server has reached its leader. It waits as long as any other request does, and
// then answers 503 without Retry-After.
const PathLeader = "/holt/v1/leader"

// RequireLeader fails if the servers have no leader or stay silent. It is for the start of a command that would otherwise keep trying
// through an outage. It leaves all other errors to the command, among them that of an older server, which lacks the route.
func (c *Client) RequireLeader(ctx context.Context) error {
	err := c.Do(ctx, Request{Method: http.MethodGet, Path: PathLeader}, nil)
	_, willPass := apierrors.SuggestsClientDelay(err)
	if apierrors.IsServiceUnavailable(err) && !willPass {
		return err
	}
	if errors.Is(err, ErrNoAnswer) && errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return nil
}
