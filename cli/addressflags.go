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

// parsePair parses a flag's value, which is either one item or two items separated by a comma.
func parsePair[T any](flag, value string, parse func(string) (T, error)) (primary, secondary T, err error) {
	first, second, isPair := strings.Cut(value, ",")
	if strings.Contains(second, ",") {
		return primary, secondary, fmt.Errorf("invalid %s %q; pass at most one value for IPv4 and one for IPv6", flag, value)
	}
	primary, err = parse(strings.TrimSpace(first))
	if err == nil && isPair {
		secondary, err = parse(strings.TrimSpace(second))
	}
	if err != nil {
		return primary, secondary, fmt.Errorf("%s: %w", flag, err)
	}
	return primary, secondary, nil
}

// addresses returns the node's addresses. It takes the first of these that applies:
//   - the value of the flag;
//   - the address that dataDir was last used with or, if the machine has lost that address, its successor;
//   - the address of the default route, in the IP family of familyHint or else of a server to join.
//
// A failed route lookup counts as no successor or no default route, and both of those are errors.
func (n *nodeFlags) addresses(flag, dataDir string, familyHint netip.Addr) (primary, secondary netip.Addr, err error) {
	if n.address != "" {
		return parsePair(flag, n.address, parseAddress)
	}

	// A certificate that cannot be read counts as missing, and the server or the agent reports it later. machineLacks is
	// true only if the kernel says that the address is not available, so any other error keeps the previous address.
	if previous := certifiedAddress(dataDir); previous.IsValid() {
		if !machineLacks(previous) {
			return previous, secondary, nil
		}
		primary = successor(previous)
		if !primary.IsValid() {
			err = ownAddress{Addr: previous}.missingError()
		}
		return primary, secondary, err
	}

	for _, joinAddress := range n.join {
		url, _ := join.URL(joinAddress) // the server or the agent reports an invalid address later
		target, err := netip.ParseAddrPort(strings.TrimPrefix(url, "https://"))
		if err == nil && !familyHint.IsValid() {
			familyHint = target.Addr()
		}
	}
	primary = defaultAddress(familyHint)
	if !primary.IsValid() {
		err = fmt.Errorf("cannot choose an address for this node, because there is no default route; set one with %s", flag)
	}
	return primary, secondary, err
}

// externalIPs parses --node-external-ip.
func (n *nodeFlags) externalIPs() (primary, secondary netip.Addr, err error) {
	if n.externalIP == "" {
		return primary, secondary, nil
	}
	return parsePair("--node-external-ip", n.externalIP, parseAddress)
}

// parseAddress replaces the parser's error, which does not say what to pass instead.
func parseAddress(text string) (netip.Addr, error) {
	address, err := netip.ParseAddr(text)
	if err != nil {
		return address, fmt.Errorf("%q is not an IP address; pass one without a prefix length or a port, such as 203.0.113.7", text)
	}
	return address, nil
}

// externalAddresses has one address of each IP family that only a default route leads to.
var externalAddresses = dualstack.Addrs{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}

// defaultAddress returns the address of the default route in the IP family of familyHint, or the zero value if there
// is no such route. Without a hint, it tries IPv4 first.
func defaultAddress(familyHint netip.Addr) netip.Addr {
	for _, to := range externalAddresses {
		if familyHint.IsValid() && familyHint.Is6() != to.Is6() {
			continue
		}
		// Connecting a UDP socket sends nothing. It only makes the kernel look up the route and choose a source address. An
		// error is taken to mean that this IP family has no default route.
		if conn, err := net.Dial("udp", netip.AddrPortFrom(to, 9).String()); err == nil {
			defer conn.Close()
			// If StableAddress cannot list the link's addresses, it returns the kernel's choice unchanged.
			return node.StableAddress(conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap())
		}
	}
	return netip.Addr{}
}

// setServerAddresses reads --bind, --cluster-cidr and --service-cidr. A flag that is not set gets a default in the IP
// family of the others.
func setServerAddresses(cmd *cobra.Command, n *nodeFlags, c *server.Config) (err error) {
	parseRanges := func(name string) (primary, secondary netip.Prefix, err error) {
		if f := cmd.Flag(name); f.Changed {
			return parsePair("--"+name, f.Value.String(), netip.ParsePrefix)
		}
		return primary, secondary, nil
	}
	if c.ClusterCIDR, c.SecondaryClusterCIDR, err = parseRanges("cluster-cidr"); err != nil {
		return err
	}
	if c.ServiceCIDR, c.SecondaryServiceCIDR, err = parseRanges("service-cidr"); err != nil {
		return err
	}

	familyHint := cmp.Or(c.ClusterCIDR, c.ServiceCIDR).Addr()
	var second netip.Addr
	if c.Bind, second, err = n.addresses("--bind", c.DataDir, familyHint); err != nil {
		return err
	}
	if second.IsValid() {
		return errors.New("--bind takes only one address, which must be in the same IP family as the first range of --service-cidr")
	}

	if c.ExternalIP, second, err = n.externalIPs(); err != nil {
		return err
	}
	if second.IsValid() {
		return errors.New("a server's --node-external-ip takes only one address; set both in the file of --agent-config")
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
