package server

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/holt-project/holt/server/consensus"
	"github.com/holt-project/holt/server/listener"
	"github.com/holt-project/holt/server/overview"
	"github.com/holt-project/holt/server/virtualip"
)

// virtualIP is empty until open has succeeded, which precedes the first request.
type virtualIP struct{ address *virtualip.Address }

// problems names a machine that answers for the virtual IP while this server holds it.
func (v *virtualIP) problems(ip netip.Addr) []overview.OwnProblem {
	if v.address == nil {
		return nil
	}
	rival := v.address.Rival()
	if rival == nil {
		return nil
	}
	return []overview.OwnProblem{{Severity: overview.Error, Command: "ip address show to " + ip.String(), Reason: fmt.Sprintf(
		"the machine %s also answers for the virtual IP %s: remove the address there, or let the switches between the servers pass EtherType 0x88b5", rival, ip)}}
}

// open listens on the virtual IP, if there is one. The returned service competes for the address until stopping
// ends, so that another server takes over while this one still answers. release gives the address up.
func (v *virtualIP) open(stopping context.Context, c *Config, l *listener.Listener, raft *consensus.Server) (service func(context.Context), release func(), err error) {
	if !c.VirtualIP.IsValid() {
		return func(context.Context) {}, func() {}, nil
	}
	var address *virtualip.Address
	if err = l.AlsoOn(netip.AddrPortFrom(c.VirtualIP, c.Port)); err == nil {
		address, err = virtualip.Open(c.VirtualIP, c.Bind, c.Log)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("--virtual-ip %s: %w", c.VirtualIP, err)
	}
	v.address = address
	service = func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(stopping, cancel)()
		address.Run(ctx, virtualip.Cluster{
			KnowsLeader: func() bool { name, _, _ := raft.Leader(); return name != "" },
			Members:     func() []netip.AddrPort { return gossipPorts(raft.Members(), c.GossipPort) },
		})
	}
	return service, func() { _ = address.Close() }, nil // an address that cannot be removed expires
}

func gossipPorts(members []consensus.Member, port uint16) (ports []netip.AddrPort) {
	for _, m := range members {
		if address, err := netip.ParseAddrPort(m.Address); err == nil {
			ports = append(ports, netip.AddrPortFrom(address.Addr(), port))
		}
	}
	return ports
}
