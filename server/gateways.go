package server

import "github.com/holt-project/holt/server/controllers/gateway"

func gatewayConfig(s *server) gateway.Config {
	return gateway.Config{Kinds: s.kinds, Reader: &s.gateways, Ranges: s.cfg.LoadBalancerRanges, NoLoadBalancers: s.cfg.NoLoadBalancers,
		Reserved: reservedPorts(s.cfg)}
}
