package identity

import (
	"context"
	"fmt"
	"net/url"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	// moveLogInterval is the delay between two warnings while the agent waits for the certificate of its new address.
	moveLogInterval = 10 * time.Second
	// moveGrace is how long the agent stays connected during that wait. Servers take an open connection for a sign of life, so
	// the node keeps its pods. After a longer wait it has to count as lost, because it serves nothing.
	moveGrace = 20 * time.Second
	// lateMoveRetry is the delay between two attempts after moveGrace.
	lateMoveRetry = 5 * time.Second
)

// moveCertificate returns an identity for c.NodeIP in place of id, which has another address. It waits until a server
// grants it. After an error it returns id unchanged.
func (c *Config) moveCertificate(ctx context.Context, id pki.Identity, servers []string) (pki.Identity, error) {
	before := join.Address(id)
	holder, err := pki.NewHolder(id)
	if err != nil {
		return id, err
	}
	api, err := client.New(servers, holder.ClientTLS(), c.UserAgent)
	if err != nil {
		return id, err
	}
	defer api.Close()
	sign := signer(api, url.Values{join.RenewAddress: {c.NodeIP.String()}})
	began := time.Now()
	var warned time.Time
	for {
		// A rejection by the server is final. Any other error is retried, and logged at most once per moveLogInterval.
		err := holder.Renew(ctx, sign, c.saveIdentity)
		switch {
		case err == nil:
			c.Log.Warn("the node's address has changed, and its certificate has been updated", "address", c.NodeIP, "before", before)
			return holder.Identity(), nil
		case client.IsUnknownAuthority(err):
			return id, join.ErrMissedRotation
		case apierrors.IsBadRequest(err), apierrors.IsForbidden(err), apierrors.IsUnauthorized(err), ctx.Err() != nil:
			return id, fmt.Errorf("the node's address has changed from %s to %s, but it cannot get a new certificate: %w", before, c.NodeIP, err)
		case time.Since(warned) >= moveLogInterval:
			warned = time.Now()
			message := "waiting for a certificate for the node's new address"
			if !apierrors.IsServiceUnavailable(err) { // no server has answered with a reason
				message += "; if the servers have moved too, update --join"
			}
			c.Log.Warn(message, "address", c.NodeIP, "before", before, "error", err)
		}
		if time.Since(began) < moveGrace {
			sleep.For(ctx, joinRetry)
			continue
		}
		api.Close() // the next attempt connects again
		sleep.For(ctx, lateMoveRetry)
	}
}
