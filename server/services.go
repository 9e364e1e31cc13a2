package server

import (
	"fmt"
	"slices"

	"github.com/holt-project/holt/fsm"
	lb "github.com/holt-project/holt/internal/contract/loadbalancer"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/controllers/loadbalancer"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/controllers/servicecidr"
)

// The ports of the tunnels between agents.
const vxlanPort, wireGuardPort = 4789, 51872

// reservedPorts lists the ports of servers and agents. An agent beside a server gossips on the next port.
func reservedPorts(c *Config) portclaim.Reserved {
	return portclaim.Reserved{int32(c.Port), int32(c.GossipPort), int32(c.GossipPort) + 1, AgentPort, vxlanPort, wireGuardPort}
}

func validateLoadBalancers(c *Config) error {
	if err := lb.CheckOverlap(c.LoadBalancerRanges, slices.Concat(c.clusterCIDRs(), c.serviceCIDRs())); err != nil {
		return fmt.Errorf("--load-balancer-range: %w", err)
	}
	return nil
}

func balancerRanges(flags []lb.Range) func(fsm.View) []lb.Range {
	return func(v fsm.View) []lb.Range { return portclaim.Ranges(v, flags) }
}

// serviceControllers lists the control loops of Services' addresses.
func serviceControllers(c *Config) []controllers.Controller {
	return []controllers.Controller{
		servicecidr.New(c.serviceCIDRs()),
		servicecidr.NewAddresses(),
		loadbalancer.New(loadbalancer.Config{Off: c.NoLoadBalancers, Ranges: c.LoadBalancerRanges, VirtualIP: c.VirtualIP,
			Reserved: reservedPorts(c), Sites: siteClaims(c)}),
	}
}

// siteClaims lists the kinds of sites that compete with Services for the ports on the nodes' addresses.
func siteClaims(c *Config) []portclaim.Sites {
	if c.NoSites {
		return nil
	}
	return []portclaim.Sites{ingress.Claims(), new(gateway.Reader).PortClaims()}
}
