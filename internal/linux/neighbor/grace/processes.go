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

// State is what a connection to a machine's port has shown.
type State int32

const (
	// Unknown means that the machine has not answered, or not yet.
	Unknown State = iota
	// Alive means that the machine has accepted the connection. Its process may be stalled.
	Alive
	// Exited means that the machine has refused the connection, or has no port.
	Exited
)

type attempt struct {
	started time.Time
	state   atomic.Int32
}

// State returns the result of the last connection to the machine. It connects in the background, so the caller must ask
// repeatedly.
func (p *Processes) State(now time.Time, machine netip.Addr) State {
	if p.attempts == nil {
		p.attempts = map[netip.Addr]*attempt{}
	}
	maps.DeleteFunc(p.attempts, func(_ netip.Addr, a *attempt) bool { return now.Sub(a.started) > 2*probeInterval })
	state := Unknown
	if last := p.attempts[machine]; last != nil {
		state = State(last.state.Load())
		if now.Sub(last.started) < probeInterval {
			return state
		}
	}
	ports := p.Ports()
	i := slices.IndexFunc(ports, func(port netip.AddrPort) bool { return port.Addr() == machine })
	if i < 0 {
		state = Exited
	}
	next := &attempt{started: now}
	next.state.Store(int32(state))
	p.attempts[machine] = next
	if i >= 0 {
		go next.connect(ports[i])
	}
	return state
}

func (a *attempt) connect(port netip.AddrPort) {
	conn, err := net.DialTimeout("tcp", port.String(), probeInterval)
	switch {
	case err == nil:
		a.state.Store(int32(Alive))
		_ = conn.Close() // nothing was written
	case errors.Is(err, syscall.ECONNREFUSED):
		a.state.Store(int32(Exited))
	default:
		a.state.Store(int32(Unknown))
	}
}
