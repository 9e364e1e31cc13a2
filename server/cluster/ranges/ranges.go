package ranges

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
)

// Domain is the cluster's DNS domain.
const Domain = "cluster.local"

// The offsets of two fixed addresses in the Service range.
const (
	apiOffset = 1
	dnsOffset = 10
)

// Ranges are the address ranges of a cluster. The secondary ones belong to the other IP family, and are set only in a
// dual-stack cluster.
type Ranges struct {
	Pods, SecondaryPods         netip.Prefix
	Services, SecondaryServices netip.Prefix
}

// Of returns the ranges in the settings that all nodes share.
func Of(shared join.Cluster) Ranges {
	return Ranges{Pods: shared.ClusterCIDR, SecondaryPods: shared.SecondaryClusterCIDR,
		Services: shared.ServiceCIDR, SecondaryServices: shared.SecondaryServiceCIDR}
}

// Shared returns the settings that all nodes share.
func (r Ranges) Shared() join.Cluster {
	return join.Cluster{ClusterCIDR: r.Pods, ServiceCIDR: r.Services,
		SecondaryClusterCIDR: r.SecondaryPods, SecondaryServiceCIDR: r.SecondaryServices,
		DNS: r.DNSAddress(), Domain: Domain}
}

// APIAddress returns the address of the kubernetes Service.
func (r Ranges) APIAddress() netip.Addr { return r.serviceAddress(apiOffset) }

// DNSAddress returns the address of the cluster's DNS server.
func (r Ranges) DNSAddress() netip.Addr { return r.serviceAddress(dnsOffset) }

func (r Ranges) serviceAddress(offset int) netip.Addr {
	address := r.Services.Masked().Addr()
	for range offset {
		address = address.Next()
	}
	return address
}

// Validate reports everything that makes the ranges unfit for a server at the address bind. Its errors name the flags.
func (r Ranges) Validate(bind netip.Addr) error {
	pods := dualstack.Pair(r.Pods, r.SecondaryPods)
	services := dualstack.Pair(r.Services, r.SecondaryServices)
	errs := errors.Join(validateFlag("--cluster-cidr", pods, 64, bind), validateFlag("--service-cidr", services, 120, bind))
	if len(pods) != len(services) {
		errs = errors.Join(errs, errors.New("--cluster-cidr and --service-cidr must have the same IP families: either both are dual-stack, or neither is"))
	}
	if slices.ContainsFunc(pods, func(p netip.Prefix) bool { return slices.ContainsFunc(services, p.Overlaps) }) {
		errs = errors.Join(errs, errors.New("--cluster-cidr and --service-cidr must not overlap"))
	}
	return errs
}

// validateFlag checks the ranges of one flag. bitsIPv6 is the longest IPv6 prefix that the flag takes.
func validateFlag(flag string, ranges dualstack.Prefixes, bitsIPv6 int, bind netip.Addr) error {
	for i, r := range ranges {
		a := r.Addr()
		badIPv4 := a.Is4() && r.Bits() > 24
		badIPv6 := a.Is6() && (r.Bits() > bitsIPv6 || a.Is4In6() || !a.IsGlobalUnicast())
		switch {
		case !r.IsValid() || badIPv4 || badIPv6:
			return fmt.Errorf("%s %s: must be an IPv4 range with a prefix of /24 or shorter, "+
				"or a routable IPv6 range with a prefix of /%d or shorter", flag, r, bitsIPv6)
		case a.Is6() && r != r.Masked():
			return fmt.Errorf("%s %s: the address is not the first in its range; write %s, or use a longer prefix", flag, r, r.Masked())
		case r.Contains(bind):
			return fmt.Errorf("%s %s: must not contain this server's address %s", flag, r, bind)
		case i == 0 && bind.IsValid() && a.Is4() != bind.Is4():
			return fmt.Errorf("%s %s: the first range must be %s to match --bind %s", flag, ranges, dualstack.Family(bind), bind)
		case i > 0 && a.Is4() == ranges[0].Addr().Is4():
			return fmt.Errorf("%s %s: a pair must have one IPv4 and one IPv6 range", flag, ranges)
		}
	}
	return nil
}
