package cloudmetadata

import (
	"net/netip"
	"slices"
)

// Ranges has the addresses of the metadata services. It must not be changed.
var Ranges = []netip.Prefix{
	netip.MustParsePrefix("169.254.0.0/16"),        // most clouds; a router must not forward to this range anyway
	netip.MustParsePrefix("100.100.100.200/32"),    // Alibaba Cloud
	netip.MustParsePrefix("168.63.129.16/32"),      // Azure
	netip.MustParsePrefix("fd00:ec2::254/128"),     // AWS
	netip.MustParsePrefix("fd20:ce::254/128"),      // Google Cloud
	netip.MustParsePrefix("fd00:42::42/128"),       // Scaleway
	netip.MustParsePrefix("fd00:a9fe:a9fe::1/128"), // Linode
}

// Contains reports whether the address is in one of the Ranges.
func Contains(addr netip.Addr) bool {
	return slices.ContainsFunc(Ranges, func(r netip.Prefix) bool { return r.Contains(addr) })
}
