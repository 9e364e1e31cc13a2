package check

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/network"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/contract/network/ports"
	"github.com/holt-project/holt/internal/dualstack"
)

func addressOf(a netlink.Addr) netip.Addr {
	ip, _ := netip.AddrFromSlice(a.IP) // the kernel always lists 4 or 16 bytes
	return ip.Unmap()
}

func publicAddresses(c *checker) []netip.Addr {
	var public []netip.Addr
	for _, a := range c.network.Addresses {
		if ip := addressOf(a); dualstack.IsPublic(ip) {
			public = append(public, ip)
		}
	}
	return public
}

// mappedAddresses returns the external addresses that no interface has, by the private address to which 1:1 NAT forwards them.
func mappedAddresses(c *checker, onInterfaces []netip.Addr) map[netip.Addr]netip.Addr {
	own := configuredAddresses(c)
	for _, a := range c.network.Addresses {
		if hasDefaultRoute(c, a.LinkIndex, addressOf(a)) {
			own = append(own, addressOf(a))
		}
	}
	const key = "node-external-ip"
	mapped := map[netip.Addr]netip.Addr{}
	for _, external := range parseList(c.machine.Server.Settings[key]+","+c.machine.Agent.Settings[key], netip.ParseAddr) {
		inFamily := slices.IndexFunc(own, func(ip netip.Addr) bool { return ip.Is4() == external.Is4() })
		if inFamily >= 0 && dualstack.IsPublic(external) && !slices.Contains(onInterfaces, external) {
			mapped[own[inFamily]] = external
		}
	}
	return mapped
}

// openPort is a port on which a program accepts packets.
type openPort struct {
	protocol, program string
	at                netip.AddrPort
}

// publicPorts lists the ports that the internet can reach unless a firewall prevents it. The list is not a warning, because
// most of these ports are meant to be open.
func publicPorts(c *checker) {
	public := publicAddresses(c)
	mapped := mappedAddresses(c, public)
	public = slices.AppendSeq(public, maps.Values(mapped))
	if len(public) == 0 {
		c.add(OK, "not checked, because no network interface has a public address, and --node-external-ip names none", "")
		return
	}
	open := slices.Concat(socketPorts(c), proxyPorts(c))
	slices.SortStableFunc(open, func(a, b openPort) int {
		return cmp.Or(cmp.Compare(a.protocol, b.protocol), cmp.Compare(a.at.Port(), b.at.Port()), a.at.Compare(b.at))
	})
	listed := map[string]bool{}
	for _, p := range open {
		var where string
		switch ip := p.at.Addr(); {
		case dualstack.IsPublic(ip):
			where = ip.String()
		case mapped[ip].IsValid():
			where = mapped[ip].String()
		// The kernel's table does not say whether an IPv6 wildcard also accepts IPv4. By default it does.
		case ip == netip.IPv6Unspecified(), ip == netip.IPv4Unspecified() && slices.ContainsFunc(public, netip.Addr.Is4):
			where = "all addresses"
		default:
			continue
		}
		message := fmt.Sprintf("%d/%s is open on %s, by %s", p.at.Port(), p.protocol, where, p.program)
		if !listed[message] {
			listed[message] = true
			c.add(OK, message, "")
		}
	}
}

func socketPorts(c *checker) (open []openPort) {
	programs := socketPrograms(c)
	for _, protocol := range []string{"tcp", "udp"} {
		for _, l := range listeners(c, protocol) {
			inKernel := kernelPrograms[fmt.Sprintf("%d/%s", l.at.Port(), protocol)]
			program := cmp.Or(programs[l.inode], inKernel, "the kernel or an unknown program")
			open = append(open, openPort{protocol: protocol, program: program, at: l.at})
		}
	}
	return open
}

// proxyPorts returns the ports of load balancers, node ports and host ports, which have no sockets.
func proxyPorts(c *checker) (open []openPort) {
	proxied, err := network.ProxiedPorts()
	if err != nil {
		c.add(OK, fmt.Sprintf("the ports of Services and pods are not listed: %v", err), "to see them, run: nft list table inet holt")
	}
	protocols := map[uint8]string{unix.IPPROTO_TCP: "tcp", unix.IPPROTO_UDP: "udp", unix.IPPROTO_SCTP: "sctp"}
	for _, p := range proxied {
		open = append(open, openPort{protocol: protocols[p.Protocol], program: "Holt's proxy, for a Service or a pod's host port", at: p.At})
	}
	return open
}

// kernelPrograms names the users of the ports that the kernel opens for Holt. Their sockets belong to no process.
var kernelPrograms = map[string]string{
	fmt.Sprint(ports.VXLAN, "/udp"):     "the kernel's VXLAN, on which Holt accepts packets only from its nodes",
	fmt.Sprint(ports.WireGuard, "/udp"): "the kernel's WireGuard",
}

// socketPrograms maps the inode of each socket to a program that has it open. It prefers any other program to process 1, because
// systemd keeps copies of its services' sockets.
func socketPrograms(c *checker) map[string]string {
	programs := map[string]string{}
	for _, fd := range c.glob("/proc/[0-9]*/fd/*") {
		target, _ := fs.ReadLink(c.files, fd) // the process may have exited
		inode, isSocket := strings.CutPrefix(strings.TrimSuffix(target, "]"), "socket:[")
		process := path.Dir(path.Dir(fd))
		if isSocket && (programs[inode] == "" || process != "proc/1") {
			programs[inode] = c.read(process + "/comm")
		}
	}
	return programs
}

// privateAddress suggests a private address if the machine would otherwise use the public address of its default route.
func privateAddress(c *checker) {
	if len(configuredAddresses(c)) > 0 {
		return
	}
	var public netip.Addr
	var private []string
	for _, a := range c.network.Addresses {
		ip := addressOf(a)
		switch {
		case dualstack.IsPublic(ip):
			if !public.IsValid() && hasDefaultRoute(c, a.LinkIndex, ip) {
				public = ip
			}
		case ip.IsGlobalUnicast() && leadsToOtherMachines(c, a.LinkIndex):
			private = append(private, ip.String())
		}
	}
	// Holt prefers IPv4, so a public IPv6 address does not matter on a machine with an IPv4 default route.
	hasIPv4Default := slices.ContainsFunc(c.network.Addresses, func(a netlink.Addr) bool {
		return addressOf(a).Is4() && hasDefaultRoute(c, a.LinkIndex, addressOf(a))
	})
	if !public.IsValid() || len(private) == 0 || public.Is6() && hasIPv4Default {
		return
	}
	c.add(Warning, fmt.Sprintf("the cluster's traffic uses the public address %s, but this machine also has a private one: %s", public, strings.Join(private, ", ")),
		fmt.Sprintf("if all machines share that private network, pass --bind %s (server) or --node-ip %[1]s (agent)", private[0]))
}

// hasDefaultRoute reports whether the default route of the address's IP family leaves through the link.
func hasDefaultRoute(c *checker, link int, ip netip.Addr) bool {
	return slices.ContainsFunc(c.network.Routes, func(r netlink.Route) bool {
		to, err := netip.ParsePrefix(r.Dst.String())
		return err == nil && to.Bits() == 0 && to.Addr().Is4() == ip.Is4() && r.LinkIndex == link && r.Table == unix.RT_TABLE_MAIN
	})
}

// leadsToOtherMachines is false for the links of Holt, container engines and virtual machines, whose addresses exist only here.
func leadsToOtherMachines(c *checker, index int) bool {
	return slices.ContainsFunc(c.network.Links, func(l netlink.Link) bool {
		name := l.Attrs().Name
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(name, prefix) }
		isLocal := name == "lo" || slices.ContainsFunc([]string{"docker", "br-", "podman", "cni", "virbr", "lxcbr", "lxdbr", "holt"}, hasPrefix)
		return l.Attrs().Index == index && !isLocal && !machine.IsAgentLink(l)
	})
}

// encryption checks that the machine can run WireGuard. Like modules, it loads nothing.
func encryption(c *checker) {
	dir := "/lib/modules/" + c.read(releaseFile)
	lists := c.read(dir+"/modules.builtin") + c.read(dir+"/modules.dep")
	const nextStep = "install a kernel with the wireguard module, or the package linux-modules-extra or kernel-modules-extra"
	switch {
	case c.has("/sys/module/wireguard") || strings.Contains(lists, "/wireguard.ko"):
	case c.has("/dev/net/tun"):
		c.add(OK, "the kernel's WireGuard was not found, so encrypting pod traffic takes the slower userspace implementation", nextStep)
	case len(publicAddresses(c)) > 0:
		c.add(Warning, "this machine has a public address, but cannot encrypt pod traffic, because it has neither WireGuard nor /dev/net/tun", nextStep)
	default:
		c.add(OK, "this machine has neither WireGuard nor /dev/net/tun, so it can only join a cluster on its own private network", nextStep)
	}
}
