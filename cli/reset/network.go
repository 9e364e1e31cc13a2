package reset

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/networkpolicy"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/linux/firewall"
	"github.com/holt-project/holt/internal/linux/kernel"
)

// virtualIPLifetime is the longest lifetime of a virtual IP, in seconds. An address that lives longer is the machine's own.
const virtualIPLifetime = 3

type networkPart struct {
	name   string
	remove func() error
}

func planNetwork(p *plan, m machine.Machine) error {
	n, err := machine.ReadNetwork()
	if err != nil {
		return err
	}
	parts, err := networkParts(n, m)
	if err != nil {
		return err
	}
	var items []string
	for _, part := range parts {
		items = append(items, part.name)
	}
	p.add("Remove from the network", slices.Compact(items), func(context.Context) error {
		// After a read error, n holds whatever could be read. Remove that much, and return the error along with those of the
		// removals.
		n, failures := machine.ReadNetwork() // read it again, because the drain has changed it
		parts, err := networkParts(n, m)
		failures = errors.Join(failures, err)
		for _, part := range parts {
			err := part.remove()
			gone := slices.ContainsFunc([]error{unix.ENOENT, unix.ESRCH, unix.ENODEV, unix.EADDRNOTAVAIL}, func(e error) bool { return errors.Is(err, e) })
			if err != nil && !gone {
				failures = errors.Join(failures, fmt.Errorf("remove %s: %w", part.name, err))
			}
		}
		return failures
	})
	run := m.Agent.Settings["run-dir"]
	// If the record is missing or cannot be examined, IP forwarding stays as it is.
	if run == "" || !machine.Exists(filepath.Join(run, kernel.ForwardingFile)) {
		return nil
	}
	for _, l := range n.Links {
		if !machine.IsAgentLink(l) && slices.Contains([]string{"bridge", "tuntap", "wireguard"}, l.Type()) {
			p.keep("IP forwarding, until the next boot: %s may need it", l.Attrs().Name)
			return nil
		}
	}
	p.add("Restore", []string{"the IP forwarding settings from before the agent started"}, func(context.Context) error { return kernel.RestoreForwarding(run) })
	return nil
}

// lacksNftables reports whether an error from listing tables means that the kernel has no nftables. Without nfnetlink, the
// socket cannot be opened. With nfnetlink but without nf_tables, the kernel rejects the request as invalid.
func lacksNftables(err error) bool {
	causes := []error{unix.EPROTONOSUPPORT, unix.EAFNOSUPPORT, unix.EOPNOTSUPP, unix.EINVAL}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// networkParts returns what Holt has added to the network. If nftables cannot be read, it returns the other parts along
// with the error. A kernel without nftables is not an error.
func networkParts(n machine.Network, m machine.Machine) ([]networkPart, error) {
	var parts []networkPart
	add := func(name string, remove func() error) { parts = append(parts, networkPart{name, remove}) }
	tables, err := new(nftables.Conn).ListTables()
	if err == nil && m.Agent.Present {
		add(`rules with the comment "holt pods" in other firewalls`, func() error { return errors.Join(firewall.Remove("pods"), firewall.Remove("pods6")) })
	}
	for _, t := range tables {
		if slices.Contains([]string{"holt", "holt-sctp", networkpolicy.TableName}, t.Name) {
			add("nftables table "+t.Name, func() error {
				conn := new(nftables.Conn)
				conn.DelTable(t)
				return conn.Flush()
			})
		}
	}
	for _, r := range n.Rules {
		if machine.IsAgentRule(r) {
			add("the agent's policy rules", func() error { return netlink.RuleDel(&r) })
		}
	}
	for _, r := range n.Routes {
		if r.Protocol == machine.RouteProtocol {
			r.Flags = 0 // the kernel reports flags that it does not accept, such as linkdown
			add(fmt.Sprint("routes of protocol ", machine.RouteProtocol), func() error { return netlink.RouteDel(&r) })
		}
	}
	for _, l := range n.Links {
		if machine.IsAgentLink(l) {
			add("link "+l.Attrs().Name, func() error { return netlink.LinkDel(l) })
		}
	}
	for _, a := range n.Addresses {
		if a.IP.Equal(net.ParseIP(m.Server.Settings["virtual-ip"])) && a.ValidLft <= virtualIPLifetime {
			add("virtual IP "+a.IP.String(), func() error { return netlink.AddrDel(nil, &netlink.Addr{IPNet: a.IPNet, LinkIndex: a.LinkIndex}) })
		}
	}
	if err != nil && !lacksNftables(err) {
		return parts, fmt.Errorf("list nftables tables: %w", err)
	}
	return parts, nil
}
