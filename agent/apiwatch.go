package agent

import (
	"context"
	"errors"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/network/nodenet"
	"github.com/holt-project/holt/internal/gossip"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	apiRecheckInterval = 4 * time.Second
	// complainAfter is long enough for the restart of a server.
	complainAfter = 20 * time.Second
)

// watchAPI tells the leader through gossip while the agent reaches no server. It does nothing until a request has failed.
func watchAPI(ctx context.Context, self member, pool *gossip.Pool) {
	onChange(ctx, self.unanswered, 0, func() {
		began := time.Now()
		hasComplained := false
		for sleep.For(ctx, apiRecheckInterval) && !anyServerAnswers(ctx, self.api) {
			// If gossip knows no server either, nobody would listen.
			if !hasComplained && time.Since(began) > complainAfter && len(pool.Hosts(pki.RoleServer)) > 0 {
				hasComplained = true
				pool.SetNote(nodenet.NoAPINote)
			}
		}
		if hasComplained && ctx.Err() == nil {
			pool.SetNote("")
		}
	})
}

// anyServerAnswers counts an error response as an answer.
func anyServerAnswers(ctx context.Context, api *client.Client) bool {
	_, err := api.Fetch(ctx, "/livez")
	var response apierrors.APIStatus
	return err == nil || errors.As(err, &response)
}
