package node

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/dualstack"
)

// WatchSubnet fails when the Node gets another pod subnet, as it may when it is registered again after a restore.
// The next agent gives new pods addresses of the new subnet. changes and seen are as for Registrar.Keep.
func WatchSubnet(ctx context.Context, subnet dualstack.Prefixes, changes <-chan struct{}, seen func() *corev1.Node) error {
	for {
		if n := seen(); n != nil && n.Spec.PodCIDR != "" && !slices.Equal(dualstack.PodSubnets(n), subnet) {
			return fmt.Errorf("the node's pod subnet has changed from %s to %s: restart the agent", subnet, dualstack.PodSubnets(n))
		}
		select {
		case <-changes:
		case <-ctx.Done():
			return nil
		}
	}
}
