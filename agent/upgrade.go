package agent

import (
	"context"
	"crypto/hmac"
	"net/http"
	"slices"
	"time"

	"github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/agent/proxy"
	"github.com/holt-project/holt/agent/streams"
	"github.com/holt-project/holt/internal/upgrade"
)

// withUpgrades adds the upgrade route to the agent's port.
func withUpgrades(process *upgrade.Process, gossipKeys func() [][]byte, next http.Handler) http.Handler {
	if process == nil {
		return next
	}
	upgrades := process.Handler(nil)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		matchesProof := func(key []byte) bool {
			return hmac.Equal([]byte(r.Header.Get(upgrade.ProofHeader)), []byte(upgrade.Proof(key)))
		}
		switch {
		case r.URL.Path != upgrade.Path:
			next.ServeHTTP(w, r)
		case streams.FromServer(r) && slices.ContainsFunc(gossipKeys(), matchesProof):
			upgrades.ServeHTTP(w, r)
		default:
			http.Error(w, "only an administrator may upgrade a node, with holt upgrade", http.StatusForbidden)
		}
	})
}

// prepareRestart runs after the stop request, while all parts still work. In an upgrade it keeps the pods from being
// replaced or fenced. See internal/upgrade/DESIGN.md for the whole flow. If the announcement fails, the agent still stops.
func prepareRestart(ctx context.Context, cfg *Config, proxy *proxy.Proxy, fence *fence.Fence, registrar *node.Registrar) {
	proxy.HoldLocal() // the sites stop before the proxy
	downtime := cfg.upgradeDowntime()
	if downtime == 0 {
		return
	}
	if err := fence.AnnounceRestart(ctx, downtime); err != nil {
		cfg.Log.Warn("failed to tell the servers that the agent is restarting, so this node's pods may be replaced", "error", err)
		return
	}
	if err := registrar.WithdrawVersion(ctx); err != nil {
		cfg.Log.Warn("failed to clear the node's version, so a downgrade may wake sleeping apps", "error", err)
	}
}

// upgradeDowntime returns how long a stopping agent may be away. It is zero unless the stop belongs to an upgrade.
func (c *Config) upgradeDowntime() time.Duration {
	if c.Upgrades == nil {
		return 0
	}
	return c.Upgrades.Downtime()
}

// isInTrial reports whether an upgrade of this process may still be rolled back.
func (c *Config) isInTrial() bool { return c.upgradeDowntime() > 0 }
