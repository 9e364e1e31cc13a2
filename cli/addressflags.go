//go:build linux

package cli

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/server"
)

// parsePair reads one value, or two with a comma between them.
func parsePair[T any](flag, value string, parse func(string) (T, error)) (primary, secondary T, err error) {
	first, second, pair := strings.Cut(value, ",")
	if strings.Contains(second, ",") {
		return primary, secondary, fmt.Errorf("%s %q: give at most one value for IPv4 and one for IPv6", flag, value)
	}
	primary, err = parse(strings.TrimSpace(first))
	if err == nil && pair {
		secondary, err = parse(strings.TrimSpace(second))
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", flag, err)
	}
	return primary, secondary, err
}

// addresses returns the addresses of the flag. Without the flag it returns the address that dataDir was used with, if the
// machine still has it, and otherwise its successor. A new folder gets the address of the default route, in the family of
// like or of a server to join.
func (n *nodeFlags) addresses(flag, dataDir string, like netip.Addr) (primary, secondary netip.Addr, err error) {
	if n.address != "" {
		return parsePair(flag, n.address, netip.ParseAddr)
	}
	if before := certifiedAddress(dataDir); before.IsValid() {
		if !machineLacks(before) {
			return before, secondary, nil
		}
		primary = successor(before)
		if !primary.IsValid() {
			err = ownAddress{Addr: before}.missing()
		}
		return primary, secondary, err
	}
	for _, s := range n.join {
		url, _ := join.URL(s) // the node's own validation reports it
		if at, err := netip.ParseAddrPort(strings.TrimPrefix(url, "https://")); err == nil && !like.IsValid() {
			like = at.Addr()
		}
	}
	primary = defaultAddress(like)
	if !primary.IsValid() {
		err = fmt.Errorf("there is no default route to take the node's address from: give it with %s", flag)
	}
	return primary, secondary, err
}

// outside has an address of each family that only a default route leads to.
var outside = dualstack.Addrs{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}

// defaultAddress returns the address of the default route in the family of like, or the zero value. Without like, IPv4
// comes first.
func defaultAddress(like netip.Addr) netip.Addr {
	for _, to := range outside {
		if like.IsValid() && like.Is6() != to.Is6() {
			continue
		}
		// Nothing is sent: connecting a datagram socket asks the routing table for the address of the way out.
		if conn, err := net.Dial("udp", netip.AddrPortFrom(to, 9).String()); err == nil {
			defer conn.Close()
			return node.StableAddress(conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap())
		}
	}
	return netip.Addr{}
}

// setServerAddresses reads --bind and the ranges. The defaults of each follow the family of the others.
func setServerAddresses(cmd *cobra.Command, n *nodeFlags, c *server.Config) (err error) {
	given := func(name string) (primary, secondary netip.Prefix, err error) {
		if f := cmd.Flag(name); f.Changed {
			return parsePair("--"+name, f.Value.String(), netip.ParsePrefix)
		}
		return primary, secondary, nil
	}
	if c.ClusterCIDR, c.SecondaryClusterCIDR, err = given("cluster-cidr"); err != nil {
		return err
	}
	if c.ServiceCIDR, c.SecondaryServiceCIDR, err = given("service-cidr"); err != nil {
		return err
	}
	var second netip.Addr
	if c.Bind, second, err = n.addresses("--bind", c.DataDir, cmp.Or(c.ClusterCIDR, c.ServiceCIDR).Addr()); err != nil {
		return err
	}
	if second.IsValid() {
		return errors.New("--bind takes one address, in the family of the first range of --service-cidr")
	}
	pods := server.DefaultClusterCIDR
	services := server.DefaultServiceCIDR
	if c.Bind.Is6() {
		pods = server.DefaultClusterCIDRv6
		services = server.DefaultServiceCIDRv6
	}
	c.ClusterCIDR = cmp.Or(c.ClusterCIDR, netip.MustParsePrefix(pods))
	c.ServiceCIDR = cmp.Or(c.ServiceCIDR, netip.MustParsePrefix(services))
	return nil
}
