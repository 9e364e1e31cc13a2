package localcluster

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"

	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/internal/linux/netdump"
)

// pickSubnet returns the first /24 of the pool that does not overlap the machine's addresses, its routes or another
// cluster's subnet, and whose bridge name is free. The caller must hold the machine lock until it has created the bridge.
func pickSubnet(root string, pool netip.Prefix) (index int, subnet netip.Prefix, err error) {
	taken, err := takenPrefixes(root)
	if err != nil {
		return 0, subnet, err
	}
	links, err := netdump.Links()
	if err != nil {
		return 0, subnet, fmt.Errorf("listing links: %w", err)
	}
	names := map[string]bool{}
	for _, l := range links {
		names[l.Attrs().Name] = true
	}
	base := pool.Addr().As4()
	for i := range 1 << (24 - pool.Bits()) {
		third := int(base[2]) + i
		candidate := netip.PrefixFrom(netip.AddrFrom4([4]byte{base[0], base[1], byte(third), 0}), 24)
		if names[bridgeName(third)] || overlapsAny(candidate, taken) {
			continue
		}
		return third, candidate, nil
	}
	return 0, subnet, fmt.Errorf("every /24 of %s is in use by the machine's addresses, routes or local clusters: "+
		"remove a local cluster (holt down --name NAME) or choose another pool (--subnet-pool)", pool)
}

func overlapsAny(p netip.Prefix, taken []netip.Prefix) bool {
	for _, t := range taken {
		if p.Overlaps(t) {
			return true
		}
	}
	return false
}

func takenPrefixes(root string) ([]netip.Prefix, error) {
	var taken []netip.Prefix
	addrs, err := netdump.Addresses(netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("listing addresses: %w", err)
	}
	for _, a := range addrs {
		taken = appendPrefix(taken, a.IPNet)
		if a.Peer != nil {
			taken = appendPrefix(taken, a.Peer)
		}
	}
	// All tables, not only main: policy routes and VPNs use their own.
	routes, err := netdump.Routes(netlink.FAMILY_V4)
	if err != nil {
		return nil, fmt.Errorf("listing routes: %w", err)
	}
	for _, r := range routes {
		taken = appendPrefix(taken, r.Dst)
	}
	// Glob silently skips a directory that it cannot read, which has the same effect as a damaged record below.
	records, err := filepath.Glob(filepath.Join(root, "*", recordFile))
	if err != nil {
		return nil, err
	}
	for _, file := range records {
		r, err := readRecord(filepath.Dir(file))
		if err != nil {
			// The record is damaged or has just been removed. The cluster's addresses in the kernel still reserve its
			// subnet.
			continue
		}
		taken = append(taken, r.Subnet)
	}
	return taken, nil
}

// appendPrefix leaves default routes out: they overlap everything and reserve nothing.
func appendPrefix(list []netip.Prefix, n *net.IPNet) []netip.Prefix {
	if n == nil {
		return list
	}
	addr, ok := netip.AddrFromSlice(n.IP)
	bits, _ := n.Mask.Size()
	if !ok || bits == 0 {
		return list
	}
	return append(list, netip.PrefixFrom(addr.Unmap(), bits))
}
