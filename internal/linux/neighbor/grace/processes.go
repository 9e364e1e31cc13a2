package grace

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
)

// probeInterval is the time between two connections to one process, and the timeout of each.
const probeInterval = 500 * time.Millisecond

// Processes distinguishes a process that has exited from one that is stalled. The kernel still accepts connections for a
// stalled process, but refuses them once the process has exited.
type Processes struct {
	// Ports returns for each machine of the cluster a TCP port that is open while its process lives.
	Ports func() []netip.AddrPort

	attempts map[netip.Addr]*attempt
}

type attempt struct {
	started time.Time
	refused atomic.Bool
}

// Ended reports whether the machine has just refused a connection, or has no port. It connects in the background, so the
// caller must ask repeatedly.
func (p *Processes) Ended(now time.Time, machine netip.Addr) bool {
	if p.attempts == nil {
		p.attempts = map[netip.Addr]*attempt{}
	}
	maps.DeleteFunc(p.attempts, func(_ netip.Addr, a *attempt) bool { return now.Sub(a.started) > 2*probeInterval })
	last := p.attempts[machine]
	ended := last != nil && last.refused.Load()
	if last != nil && now.Sub(last.started) < probeInterval {
		return ended
	}
	next := &attempt{started: now}
	ports := p.Ports()
	p.attempts[machine] = next
	i := slices.IndexFunc(ports, func(port netip.AddrPort) bool { return port.Addr() == machine })
	next.refused.Store(ended || i < 0)
	if i >= 0 {
		go next.connect(ports[i])
	}
	return ended || i < 0
}

func (a *attempt) connect(port netip.AddrPort) {
	conn, err := net.DialTimeout("tcp", port.String(), probeInterval)
	a.refused.Store(errors.Is(err, syscall.ECONNREFUSED))
	if err == nil {
		_ = conn.Close() // nothing was written
	}
}
