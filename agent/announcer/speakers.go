package announcer

import (
	"maps"
	"net/netip"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

// forgetAfter is the time without a frame after which a machine must be asked by ARP.
const forgetAfter = 30 * time.Second

// speakers holds the machines that speak frames, which means that they send Holt's own Ethernet frames and not only ARP.
type speakers map[neighbor.MAC]speaker

type speaker struct {
	node  netip.Addr
	heard time.Time
}

// admit records the sender of a message, and reports whether the election should see the message. A speaker's ARP is
// dropped, because it only repeats the speaker's frames. An ARP reply in its name may even come from a switch after the
// speaker has died.
func (s speakers) admit(now time.Time, m neighbor.Message) bool {
	_, speaks := s[m.Peer]
	switch {
	case m.Frame:
		s[m.Peer] = speaker{m.Sender, now}
	case m.Marked || m.Kind == neighbor.Reply:
		return !speaks
	}
	return true
}

func (s speakers) expire(now time.Time) {
	maps.DeleteFunc(s, func(_ neighbor.MAC, sp speaker) bool { return now.Sub(sp.heard) > forgetAfter })
}
