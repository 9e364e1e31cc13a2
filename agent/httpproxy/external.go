package httpproxy

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// An external name may lead back to the proxy. Each such request gets one more character in hopsHeader, which ends loops.
const (
	hopsHeader = "X-Holt-Hops"
	maxHops    = 4
)

// externalDialer checks each address after the name is resolved, so a name server cannot lead it to a forbidden address.
func externalDialer(permits func(netip.AddrPort) bool) dialFunc {
	dialer := net.Dialer{Control: func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil {
			return err
		}
		own, err := net.InterfaceAddrs()
		if err == nil && (forbidden(to, own) || !permits(to)) {
			err = fmt.Errorf("sites may not connect to %s; use a Service with pods, or a name of another machine", to)
		}
		return err
	}}
	return dialer.DialContext
}

// forbidden reports whether an address belongs to the node or to a cloud's metadata service. The node's sites are public.
func forbidden(to netip.AddrPort, own []net.Addr) bool {
	addr := plainAddr(to.Addr())
	if !addr.IsGlobalUnicast() || slices.Contains([]string{"fd00:ec2::254", "fd20:ce::254", "100.100.100.200", "168.63.129.16"}, addr.String()) {
		return true
	}
	return to.Port() != 80 && to.Port() != 443 && slices.ContainsFunc(own, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(addr.AsSlice())
	})
}
