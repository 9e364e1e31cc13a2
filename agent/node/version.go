package node

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// An annotation that announces a feature counts only while it matches the agent's version in the Node's status, or while the
// status has no version. A leader of v0.4.0 wakes all sleeping apps if a node seems to lack its features for three seconds. This
// file keeps that from happening while one version of the agent replaces another.

// withdrawTimeout limits how long WithdrawVersion delays an upgrade.
const withdrawTimeout = 2 * time.Second

// annotatedAtStart is like annotated, but leaves the previous agent's version in the annotations that announce a feature. Keep
// changes them together with the status, once the agent has started.
func (r *Registrar) annotatedAtStart(n *corev1.Node) map[string]string {
	all := r.annotated(n)
	for key, previous := range n.Annotations {
		matchesStatus := n.Status.NodeInfo.ContainerRuntimeVersion == "holt://"+previous
		if matchesStatus && all[key] == r.cfg.Version {
			all[key] = previous
		}
	}
	return all
}

// WithdrawVersion removes the agent's version from the status until the next agent writes its own. An agent calls it before
// another binary replaces it, because an agent of v0.4.0 changes the annotations long before the status.
func (r *Registrar) WithdrawVersion(ctx context.Context) error {
	r.versionWithdrawn.Store(true)
	ctx, cancel := context.WithTimeout(ctx, withdrawTimeout)
	defer cancel()
	for {
		n, err := r.api.Get(ctx, r.cfg.Name)
		if err != nil {
			return err
		}
		n.Status.NodeInfo.ContainerRuntimeVersion = ""
		if err := r.api.UpdateStatus(ctx, n); !apierrors.IsConflict(err) {
			return err
		}
	}
}
