package node

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/netdump"
)

// Addresses returns the node's address in each family of the cluster's ranges. If a dual-stack cluster gets no secondary
// address, it is taken from the link of the primary address.
func Addresses(primary, secondary netip.Addr, ranges dualstack.Prefixes) (dualstack.Addrs, error) {
	switch {
	case len(ranges) == 1 && secondary.IsValid():
		return nil, fmt.Errorf("the cluster has no %s range: remove %s from --node-ip", dualstack.Family(secondary), secondary)
	case len(ranges) == 1:
		return dualstack.Addrs{primary}, nil
	case secondary.IsValid():
		return dualstack.Addrs{primary, secondary}, nil
	}
	stable, err := stableBeside(primary)
	if err != nil {
		return nil, err
	}
	secondary = stable.For(ranges[1].Addr())
	if !secondary.IsValid() {
		return nil, fmt.Errorf("the cluster is dual-stack, but the interface with address %[1]s has no %[2]s address: add one, or set it with --node-ip %[1]s,ADDRESS",
			primary, dualstack.Family(ranges[1].Addr()))
	}
	return dualstack.Addrs{primary, secondary}, nil
}

// StableAddress replaces a temporary IPv6 address (RFC 8981), which the kernel prefers as a source, with a lasting address
// of the same link. It returns other addresses unchanged.
func StableAddress(a netip.Addr) netip.Addr {
	if stable, err := stableBeside(a); err == nil && a.Is6() && !slices.Contains(stable, a) && stable.For(a).IsValid() {
		return stable.For(a)
	}
	return a
}

// stableBeside returns the lasting, routable addresses of the link that has a.
func stableBeside(a netip.Addr) (dualstack.Addrs, error) {
	all, err := netdump.Addresses(netlink.FAMILY_ALL)
	if err != nil {
		return nil, fmt.Errorf("list the machine's addresses: %w", err)
	}
	own := slices.IndexFunc(all, func(have netlink.Addr) bool { return have.IP.Equal(a.AsSlice()) })
	var stable dualstack.Addrs
	for _, have := range all {
		ip, _ := netip.AddrFromSlice(have.IP)
		sameLink := own >= 0 && have.LinkIndex == all[own].LinkIndex
		lasting := have.Flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_DEPRECATED|unix.IFA_F_DADFAILED) == 0
		if sameLink && lasting && ip.IsGlobalUnicast() {
			stable = append(stable, ip.Unmap())
		}
	}
	return stable, nil
}
