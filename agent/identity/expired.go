package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

// startRenewalTimeout is how long a starting agent waits for the renewal of an invalid certificate. Then it starts with that
// certificate, because its pods need it even if no server answers.
const startRenewalTimeout = 3 * time.Second

// renewIfInvalid replaces a certificate that has expired or is not valid yet. If no server answers, it returns id unchanged,
// and leaves the renewal to KeepRenewed.
func (c *Config) renewIfInvalid(ctx context.Context, id pki.Identity, g join.Grant) (pki.Identity, join.Grant, error) {
	holder, err := pki.NewHolder(id)
	if err != nil || holder.Valid() {
		return id, g, err
	}
	sign := func(ctx context.Context, csr []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, startRenewalTimeout)
		defer cancel()
		return join.RenewExpired(ctx, slices.Concat(c.Join, g.Servers), id, csr)
	}
	for {
		err := holder.Renew(ctx, sign, c.saveIdentity)
		switch {
		case err == nil:
			c.Log.Info("the node's certificate had expired or was not valid yet, and has been renewed")
			return holder.Identity(), g, nil
		case errors.Is(err, join.ErrRefused):
			return c.rejoin(ctx, holder, g, err)
		case join.Address(id) == c.NodeIP:
			c.Log.Warn("the node's certificate has expired or is not valid yet; starting anyway, and will retry the renewal", "error", err)
			return id, g, nil
		}
		// Only a valid certificate can be exchanged for one with the new address.
		c.Log.Warn("waiting for the renewal of the node's certificate; if the servers have moved, update --join", "error", err)
		if !sleep.For(ctx, moveLogInterval) {
			return id, g, fmt.Errorf("renew the node's certificate: %w", err)
		}
	}
}

// rejoin falls back to the token after the cluster has rejected a renewal.
func (c *Config) rejoin(ctx context.Context, holder *pki.Holder, g join.Grant, rejection error) (pki.Identity, join.Grant, error) {
	earlier := holder.Identity()
	if c.Token != "" {
		c.Log.Warn("the cluster has rejected the renewal of the node's certificate; joining with the token", "reason", rejection)
		id, granted, err := c.joinCluster(ctx, &earlier)
		if err == nil {
			return id, granted, nil
		}
		rejection = fmt.Errorf("%w; joining with the configured token failed too: %w", rejection, err)
	}
	if hasExpired(holder) {
		return earlier, g, expiredError(rejection)
	}
	// The certificate may be valid for the servers, if it is this machine's clock that is behind.
	c.Log.Error("the node's certificate is not valid yet; set this machine's clock, or "+join.AdviceAfter(rejection), "error", rejection)
	return earlier, g, nil
}

func hasExpired(holder *pki.Holder) bool { return time.Now().After(holder.Certificate().NotAfter) }

func expiredError(rejection error) error {
	return fmt.Errorf("the node's certificate expired while the agent was not running, and cannot be renewed (%w); %s",
		rejection, join.AdviceAfter(rejection))
}

// KeepRenewed renews and saves the certificate whenever it is due, until ctx ends. It fails only if the agent started with an
// expired certificate and the cluster rejects the renewal. The agent should exit then, because it can only use its token
// when it starts: the cluster does not let a running agent join again.
func (i *Identity) KeepRenewed(ctx context.Context, api *client.Client) error {
	startedWith := i.Certificate()
	startedExpired := hasExpired(i.Holder)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var final error
	sign := func(ctx context.Context, csr []byte) ([]byte, error) {
		if i.Valid() {
			return join.Renew(ctx, api, csr, nil)
		}
		cert, err := join.RenewExpired(ctx, slices.Concat(api.Servers(), i.cfg.Join), i.Identity(), csr)
		if !errors.Is(err, join.ErrRefused) {
			return cert, err
		}
		if startedExpired && i.Certificate() == startedWith {
			final = expiredError(err)
			stop()
		}
		return nil, fmt.Errorf("%w; %s", err, join.AdviceAfter(err))
	}
	i.Keep(ctx, sign, i.cfg.saveIdentity, i.cfg.Log)
	return final
}
