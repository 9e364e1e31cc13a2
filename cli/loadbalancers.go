//go:build linux

package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/internal/contract/network/loadbalancer"
	"github.com/holt-project/holt/server"
)

// balancerFlags are the server's flags for load balancers.
type balancerFlags struct {
	enabled bool
	ranges  []string
}

func (b *balancerFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.BoolVar(&b.enabled, "load-balancers", true, "assign addresses to LoadBalancer Services; must be the same on all servers")
	f.StringSliceVar(&b.ranges, "load-balancer-range", nil,
		"unused addresses for LoadBalancer Services, as [NAME=]FIRST-LAST or [NAME=]PREFIX; must be the same on "+
			"all servers (default: the nodes' addresses)")
}

func (b *balancerFlags) apply(c *server.Config) error {
	c.NoLoadBalancers = !b.enabled
	for _, text := range b.ranges {
		r, err := loadbalancer.ParseRange(text)
		if err != nil {
			return fmt.Errorf("--load-balancer-range %w", err)
		}
		c.LoadBalancerRanges = append(c.LoadBalancerRanges, r)
	}
	return nil
}
