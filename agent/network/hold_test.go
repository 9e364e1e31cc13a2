package network_test

import (
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestHold(t *testing.T) {
	t.Parallel()
	forEachFamily(t, func(t *testing.T, n intercepting) {
		service := netip.AddrPortFrom(n.cfg.ServiceCIDRs[0].Addr().Next(), 80)
		balancer, nodePort := n.destination("203.0.113.7:80", "[2001:db8:7::7]:80"), netip.AddrPortFrom(n.cfg.NodeIPs[0], 30000)
		all := []netip.AddrPort{service, balancer, nodePort}
		n.expose(t, balancer)
		must(t, n.net.Intercept(unix.IPPROTO_TCP, all, nil))

		must(t, n.net.Hold(time.Hour, true))
		must(t, n.net.Intercept(unix.IPPROTO_TCP, nil, all)) // the next agent starts without Services
		for _, to := range all {
			n.wantServed(t, to, "pod", "node", "outside")
		}
		n.wantRefused(t, netip.AddrPortFrom(service.Addr(), 81))

		must(t, n.net.Intercept(unix.IPPROTO_TCP, all, nil))
		must(t, n.net.Release())
		for _, to := range all {
			n.wantServed(t, to)
		}

		must(t, n.net.Hold(100*time.Millisecond, false))
		n.wantServed(t, service)
	})
}
