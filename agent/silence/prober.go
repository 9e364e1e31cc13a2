package silence

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"

	"github.com/holt-project/holt/internal/dualstack"
)

// probePort is that of the discard service. Hardly any machine listens on it, so its kernel answers with a reset.
const probePort = 9

// Prober asks other nodes' kernels for a sign of life. It needs no program on the other node.
type Prober struct {
	// PodCIDRs are this node's parts of the pod ranges. Probes come from their first addresses, because firewalls between nodes
	// have to admit the pod ranges.
	PodCIDRs dualstack.Prefixes
}

// Probe implements Config.Probe. An error of this machine, such as a lack of file descriptors, says nothing about the other one,
// so it counts as an answer.
func (p Prober) Probe(ctx context.Context, addr netip.Addr) bool {
	source := netip.AddrPortFrom(p.PodCIDRs.For(addr).Addr(), 0)
	conn, err := new(net.Dialer).DialTCP(ctx, "tcp", source, netip.AddrPortFrom(addr, probePort))
	if err == nil {
		_ = conn.Close() // nothing was sent
		return true
	}
	isUnreachable := errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
	return !isUnreachable && ctx.Err() == nil
}
