package server

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/join"
)

func (c *Config) clusterCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ClusterCIDR, c.SecondaryClusterCIDR)
}

func (c *Config) serviceCIDRs() dualstack.Prefixes {
	return dualstack.Pair(c.ServiceCIDR, c.SecondaryServiceCIDR)
}

// setRanges replaces the ranges of the flags with those of an existing cluster.
func (c *Config) setRanges(agreed join.Cluster) {
	c.ClusterCIDR, c.SecondaryClusterCIDR = agreed.ClusterCIDR, agreed.SecondaryClusterCIDR
	c.ServiceCIDR, c.SecondaryServiceCIDR = agreed.ServiceCIDR, agreed.SecondaryServiceCIDR
}

func (c *Config) validateRanges() error {
	pods, services := c.clusterCIDRs(), c.serviceCIDRs()
	errs := errors.Join(validateRangeFlag("--cluster-cidr", pods, 64, c.Bind), validateRangeFlag("--service-cidr", services, 120, c.Bind))
	if len(pods) != len(services) {
		errs = errors.Join(errs, errors.New("--cluster-cidr and --service-cidr must have the same IP families: give both a pair, or neither"))
	}
	if slices.ContainsFunc(pods, func(p netip.Prefix) bool { return slices.ContainsFunc(services, p.Overlaps) }) {
		errs = errors.Join(errs, errors.New("--cluster-cidr and --service-cidr must not overlap"))
	}
	return errs
}

// validateRangeFlag checks the ranges of one flag. bitsIPv6 is the longest IPv6 prefix that the flag takes.
func validateRangeFlag(flag string, ranges dualstack.Prefixes, bitsIPv6 int, bind netip.Addr) error {
	for i, r := range ranges {
		switch a := r.Addr(); {
		case !r.IsValid() || a.Is4() && r.Bits() > 24 || a.Is6() && (r.Bits() > bitsIPv6 || a.Is4In6() || !a.IsGlobalUnicast()):
			return fmt.Errorf("%s %s: it must be an IPv4 range of at least /24, or a routable IPv6 range of at least /%d", flag, r, bitsIPv6)
		case a.Is6() && r != r.Masked():
			return fmt.Errorf("%s %s: the address is not the first of its range: write %s, or a longer prefix", flag, r, r.Masked())
		case r.Contains(bind):
			return fmt.Errorf("%s %s: it must not contain this server's address %s", flag, r, bind)
		case i == 0 && bind.IsValid() && a.Is4() != bind.Is4():
			return fmt.Errorf("%s %s: the first range must be %s, as --bind %s is", flag, ranges, dualstack.Family(bind), bind)
		case i > 0 && a.Is4() == ranges[0].Addr().Is4():
			return fmt.Errorf("%s %s: a pair must have one IPv4 and one IPv6 range", flag, ranges)
		}
	}
	return nil
}
