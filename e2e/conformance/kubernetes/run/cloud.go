package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/linux/thread"
)

// cloudAgents gives each of three zones two nodes, which the tests of traffic distribution need.
const (
	cloudAgents = 6
	cloudZones  = 3
)

// likeInCloud puts the agents into zones, and runs test on a host outside the nodes' /16. The suite takes any client
// address within that /16 for a node's. The host is a network namespace that ends with its last process.
func likeInCloud(ctx context.Context, c *harness.Cluster, test func() error) error {
	for i, agent := range c.Agents() {
		if _, err := c.Kubectl(ctx, "label", "node", agent.Name, fmt.Sprint("topology.kubernetes.io/zone=zone-", i%cloudZones)); err != nil {
			return err
		}
	}
	return thread.Run(func() error {
		if err := enterOutsideHost(c); err != nil {
			return fmt.Errorf("making a host for the suite: %w", err)
		}
		return test()
	})
}

// enterOutsideHost moves the calling thread into a new namespace on the cluster's bridge.
func enterOutsideHost(c *harness.Cluster) error {
	address := netlink.NewIPNet(net.IPv4(198, 18, 0, 1))
	server := net.ParseIP(c.Servers()[0].Address)
	for _, host := range append(c.Servers(), c.Agents()...) {
		if err := harness.InNetNS("/run/netns/"+host.NetNS, func() error { return routeOnLink(address) }); err != nil {
			return err
		}
	}
	machine, err := netlink.NewHandle(syscall.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer machine.Close()
	toBridge, err := machine.RouteGet(server)
	if err != nil {
		return err
	}
	outside, err := netns.New()
	if err != nil {
		return err
	}
	defer outside.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = fmt.Sprint("suite", os.Getpid())
	attrs.MasterIndex = toBridge[0].LinkIndex
	attrs.Flags = net.FlagUp
	if err := machine.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerNamespace: netlink.NsFd(outside)}); err != nil {
		return err
	}
	eth0 := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}}
	subnet := net.CIDRMask(24, 32)
	return errors.Join(netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: "lo"}}), netlink.LinkSetUp(eth0),
		netlink.AddrAdd(eth0, &netlink.Addr{IPNet: address}), routeOnLink(&net.IPNet{IP: server.Mask(subnet), Mask: subnet}))
}

func routeOnLink(to *net.IPNet) error {
	eth0, err := netlink.LinkByName("eth0")
	if err != nil {
		return err
	}
	return netlink.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Dst: to, Scope: netlink.SCOPE_LINK})
}
