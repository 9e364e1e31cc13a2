package server

import (
	"github.com/holt-project/holt/fsm"
	lb "github.com/holt-project/holt/internal/contract/loadbalancer"
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/controllers/gateway"
	"github.com/holt-project/holt/server/controllers/ingress"
	"github.com/holt-project/holt/server/controllers/loadbalancer"
	"github.com/holt-project/holt/server/controllers/portclaim"
	"github.com/holt-project/holt/server/controllers/servicecidr"
)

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
