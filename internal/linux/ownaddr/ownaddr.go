package ownaddr

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/dualstack"
)

// list returns the addresses of all interfaces with the lengths of their prefixes.
func list() (all []netip.Prefix, err error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list the machine's addresses: %w", err)
	}
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, prefix)
		}
	}
	return all, nil
}

// Has reports whether an interface has the address. It is false if the addresses cannot be listed.
func Has(address netip.Addr) bool {
	all, _ := list()
	return slices.ContainsFunc(all, func(p netip.Prefix) bool { return p.Addr() == address })
}

// Networks returns the sorted networks that the machine shares with others. It leaves out each /32 and /128.
func Networks() (dualstack.Prefixes, error) {
	all, err := list()
	var networks dualstack.Prefixes
	for _, p := range all {
		if p.Addr().IsGlobalUnicast() && !p.IsSingleIP() {
			networks = append(networks, p.Masked())
		}
	}
	slices.SortFunc(networks, netip.Prefix.Compare)
	return slices.Compact(networks), err
}
