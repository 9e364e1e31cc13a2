package localcluster

// maxAgentsWithBalancers leaves the addresses from .200 upward for load balancers.
const maxAgentsWithBalancers = 99

// balancerRanges returns the value of --load-balancer-range.
func (r *record) balancerRanges() string {
	first := hostAddress(r.Subnet, RoleAgent, maxAgentsWithBalancers+1)
	last := hostAddress(r.Subnet, RoleAgent, maxAgents)
	return r.IPFamily.flag(first.String()+"-"+last.String(), toIPv6(first).String()+"-"+toIPv6(last).String())
}
