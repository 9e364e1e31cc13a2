package check

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/firewall"
)

// ranges returns the ranges of the cluster that the agent has joined, or else the ranges of the server's settings.
// Grant is empty if the agent's cluster.json cannot be read, which counts as not having joined.
func ranges(c *checker) (pods, services dualstack.Prefixes) {
	if cluster := c.machine.Grant().Cluster; cluster.ClusterCIDR.IsValid() {
		return cluster.ClusterCIDRs(), cluster.ServiceCIDRs()
	}
	s := c.machine.Server.Settings
	return parseList(s["cluster-cidr"], netip.ParsePrefix), parseList(s["service-cidr"], netip.ParsePrefix)
}

// parseList returns the valid values between the commas.
func parseList[T any](list string, parse func(string) (T, error)) []T {
	var values []T
	for text := range strings.SplitSeq(list, ",") {
		if value, err := parse(strings.TrimSpace(text)); err == nil {
			values = append(values, value)
		}
	}
	return values
}

func configuredAddresses(c *checker) []netip.Addr {
	return slices.Compact(parseList(c.machine.Server.Settings["bind"]+","+c.machine.Agent.Settings["node-ip"], netip.ParseAddr))
}

func routes(c *checker) {
	// If the agent's cluster.json cannot be read, ranges falls back on the server's settings.
	pods, services := ranges(c)
	hasDefault := false
	for _, r := range c.network.Routes {
		// A route whose destination cannot be parsed is skipped, as are local routes and Holt's own.
		to, err := netip.ParsePrefix(r.Dst.String())
		ownLink := slices.ContainsFunc(c.network.Links, func(l netlink.Link) bool { return l.Attrs().Index == r.LinkIndex && machine.IsAgentLink(l) })
		switch {
		case err != nil || r.Protocol == machine.RouteProtocol || r.Table == unix.RT_TABLE_LOCAL || ownLink:
		case c.agent && r.Table == machine.RouteTable:
			c.add(Failure, fmt.Sprintf("routing table %d already contains a route to %s that another program added", r.Table, to), "move that route to another table")
		case to.Bits() <= 1: // VPNs split the default route in halves
			hasDefault = true
		case slices.ContainsFunc(slices.Concat(pods, services), to.Overlaps):
			c.add(Warning, fmt.Sprintf("the route to %s overlaps the pod ranges %v or the Service ranges %v", to, pods, services),
				"remove the route, or create the cluster with a different --cluster-cidr and --service-cidr")
		}
	}
	addresses := configuredAddresses(c)
	if !hasDefault && len(addresses) == 0 {
		c.add(Warning, "cannot choose an address for this machine, because there is no default route", "set the address with --bind (server) or --node-ip (agent)")
	}
	for _, ip := range addresses {
		if !ip.IsLoopback() && !slices.ContainsFunc(c.network.Addresses, func(a netlink.Addr) bool { return a.IP.Equal(ip.AsSlice()) }) {
			c.add(Failure, fmt.Sprintf("no network interface has the configured address %s", ip), "give the machine that address permanently, or correct --bind or --node-ip")
		}
	}
	// read returns "" for a setting that cannot be read, which counts as IPv6 being off.
	for _, link := range []string{"lo", "default"} {
		if c.agent && pods.For(netip.IPv6Loopback()).IsValid() && c.read("/proc/sys/net/ipv6/conf/"+link+"/disable_ipv6") != "0" {
			c.add(Failure, "the cluster uses IPv6, but IPv6 is disabled in net.ipv6.conf."+link, "sysctl net.ipv6.conf."+link+".disable_ipv6=0, and boot without ipv6.disable=1")
		}
	}
}

func firewalls(c *checker) {
	// If the agent's cluster.json cannot be read, ranges falls back on the server's settings.
	pods, services := ranges(c)
	for _, sources := range pods {
		name := "pods"
		if sources.Addr().Is6() {
			name += "6"
		}
		found, err := firewall.Inspect(firewall.Traffic{Name: name, Interface: "holt*", Sources: sources, Local: services.For(sources.Addr())})
		// Even after an error, found describes the chains that could be read.
		if err != nil {
			c.add(Warning, err.Error(), "modprobe nf_tables")
		}
		for _, chain := range found.Closed {
			c.add(Warning, fmt.Sprintf("the chain %q drops all traffic that is not explicitly allowed", chain), "make sure that it allows "+portList(c)+"; see docs/operate/ports.md")
		}
		if !c.agent {
			continue
		}
		for _, b := range found.Blocked {
			c.add(Warning, fmt.Sprintf("the chain %q seems to drop pod traffic", b.Chain), b.Command)
		}
		for _, chain := range found.Opened {
			c.add(OK, fmt.Sprintf("the agent opens the chain %q to pod traffic", chain), "")
		}
	}
}

func resolvers(c *checker) {
	file := c.machine.Agent.Settings["resolv-conf"]
	nextStep := "add a working name server to that file, or point the agent's --resolv-conf to another file"
	// If the agent's cluster.json cannot be read, ranges falls back on the server's settings.
	_, services := ranges(c)
	found := false
	// A file that cannot be read has no rows, and invalid addresses are skipped. If no server is left, that is a warning
	// below.
	for _, row := range c.rows(file, 2) {
		server, err := netip.ParseAddr(row[1])
		if row[0] != "nameserver" || err != nil {
			continue
		}
		found = true
		if services.For(server).Contains(server) {
			c.add(Warning, fmt.Sprintf("%s lists %s, which is in the Service range, so queries would loop", file, server), nextStep)
		}
		// listeners finds nothing in a socket table that it cannot read, so that failure also leads to this warning.
		if server.IsLoopback() && !slices.ContainsFunc(listeners(c, "udp"), func(l listener) bool { return l.at.Port() == ports.DNS }) {
			c.add(Warning, fmt.Sprintf("%s lists %s, but nothing listens on port 53 at that address", file, server), nextStep)
		}
	}
	if !found {
		c.add(Warning, file+" has no name server, so names outside the cluster do not resolve", nextStep)
	}
}
