package neighbor

import (
	"slices"
	"time"
)

// The ARP packets that a machine may send in any second, apart from answers. The same numbers apply to neighbor discovery.
// A port should carry fewer than 10, because switches that inspect ARP shut it down at 15. The sum leaves room for the
// kernel, which checks its own neighbors. The shares are fixed, because a server and an agent may be two processes.
const (
	VirtualIPShare    = 4
	LoadBalancerShare = 4
)

// budgetWindow is a second, with a margin for packets that the network delays.
const budgetWindow = 1020 * time.Millisecond

// Budget limits the rate of packets. The zero value has sent nothing.
type Budget struct {
	sent []time.Time
}

// Spend calls send and returns true, unless share packets were sent in the last second.
func (b *Budget) Spend(share int, send func()) bool {
	b.sent = slices.DeleteFunc(b.sent, func(t time.Time) bool { return time.Since(t) > budgetWindow })
	if len(b.sent) >= share {
		return false
	}
	send()
	b.sent = append(b.sent, time.Now()) // after send, because the process may stall before the packet leaves
	return true
}
