package agent

import (
	"context"
	"crypto/hmac"
	"errors"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/fence"
	"github.com/holt-project/holt/internal/client"
	fencing "github.com/holt-project/holt/internal/contract/fence"
	"github.com/holt-project/holt/internal/upgrade"
)

const announceTimeout, announceRetry = 10 * time.Second, 200 * time.Millisecond

// withUpgrades adds the route of upgrades to the agent's port.
func withUpgrades(process *upgrade.Process, gossipKey []byte, next http.Handler) http.Handler {
	if process == nil {
		return next
	}
	upgrades, proof := process.Handler(nil), []byte(upgrade.Proof(gossipKey))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != upgrade.Path:
			next.ServeHTTP(w, r)
		case allow(r) && hmac.Equal([]byte(r.Header.Get(upgrade.ProofHeader)), proof):
			upgrades.ServeHTTP(w, r)
		default:
			http.Error(w, "only an administrator may upgrade a node, with holt upgrade", http.StatusForbidden)
		}
	})
}

// prepareRestart returns when the agent may stop, after stopping is closed. If the stop belongs to an upgrade, it first
// keeps the pods from being replaced.
func prepareRestart(ctx context.Context, a *agent, stopping <-chan struct{}) {
	if !client.AwaitAll(ctx, stopping) {
		return
	}
	select {
	case <-a.synced:
	default:
		return // the agent has not begun to serve
	}
	a.proxy.HoldLocal() // the sites stop before the proxy
	if a.Upgrades == nil {
		return
	}
	downtime := min(a.Upgrades.Downtime(), fencing.MaxDowntime)
	if downtime == 0 {
		return
	}
	began := fence.SinceBoot()
	if err := announceRestart(ctx, a, downtime); err != nil {
		a.Log.Warn("the restart could not be announced, so pods may be replaced", "error", err)
	} else {
		a.fence.Extend(ctx, began, downtime)
	}
}

func announceRestart(ctx context.Context, a *agent, downtime time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	for {
		n := &corev1.Node{}
		err := a.client.Get(ctx, nodesGVR, "", a.Name, n)
		if err == nil && fencing.Lost(n) {
			err = errors.New("the cluster has given up this node")
		}
		if err == nil {
			metav1.SetMetaDataAnnotation(&n.ObjectMeta, fencing.RestartAnnotation, fencing.Restart(downtime, time.Now()))
			err = a.client.Update(ctx, nodesGVR, n, "")
		}
		if err == nil {
			return nil
		}
		select {
		case <-time.After(announceRetry):
		case <-ctx.Done():
			return err
		}
	}
}
