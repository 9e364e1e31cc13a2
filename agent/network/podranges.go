package network

import (
	"errors"
	"slices"

	"github.com/holt-project/holt/internal/dualstack"
)

// PodRanges returns the ranges of all pods of the cluster. It does not wait. The caller must not change them.
func (n *Network) PodRanges() dualstack.Prefixes { return *n.podRanges.Load() }

// SetPodRanges replaces Config.ClusterCIDRs, and reports whether the ranges have changed. If they have, the caller must
// call SetPeers. Ranges that Setup would reject change nothing. After any other error, Run completes the change later.
func (n *Network) SetPodRanges(ranges dualstack.Prefixes) (changed bool, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Equal(ranges, n.PodRanges()) {
		return false, nil
	}
	cfg := n.cfg
	cfg.ClusterCIDRs = ranges
	if err := cfg.validate(); err != nil {
		return false, err
	}
	n.podRanges.Store(&ranges)
	rs, err := listRoutes(n.node)
	if err == nil {
		_, err = ensureFixed(n, rs)
	}
	// The new ranges are already stored, so the remaining steps run even if the routes could not be written.
	n.wakeups.firewalls.Store(true)
	n.wakeups.forRouting()
	tableErr := n.filter.setLayout(func(l *layout) { l.podRanges = ranges })
	return true, errors.Join(err, tableErr)
}
