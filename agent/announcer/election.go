package announcer

import (
	"bytes"
	"net/netip"

	"github.com/holt-project/holt/internal/neighbor"
)

// The times of an election, in ticks.
const (
	// takeAfter is the number of unanswered questions after which the first standby takes over. Each rank waits one more,
	// up to maxDelay.
	takeAfter, maxDelay = 6, 5
	// confirmAfter is the same number for a holder that regains its claim, and for the first standby after a resignation.
	confirmAfter = 2
	// A holder with a claim announces every announceEvery. A holder without a claim looks for another every checkEvery.
	announceEvery, checkEvery = 32, 6
	// A standby asks one tick less often for each frontRanks nodes ahead of it, but at least every slowest.
	frontRanks, slowest = 8, 64
	// announcements follow a takeover, because one may be lost.
	announcements = 3
)

// election is this node's part in holding one address. It reads no clock and does no I/O.
type election struct {
	address, source netip.Addr // source is the node's own address on the link
	self            neighbor.MAC
	send            func(neighbor.Message)

	eligible bool
	rank     int

	holds, claims bool
	holder        neighbor.MAC // the other machine that answered last
	unanswered    int
	idle          int // ticks since the last question or announcement
	unannounced   int
}

// tickAll lets one tick pass. connected says that the node reaches a server with a leader.
func tickAll(elections []*election, connected bool) {
	next, silent := map[neighbor.MAC]*election{}, map[neighbor.MAC]bool{{}: true}
	for _, e := range elections {
		e.idle++
		if e.holds || !e.eligible {
			continue
		}
		if e.unanswered > 0 {
			silent[e.holder] = true
		}
		if other := next[e.holder]; e.due() && (other == nil || other.idle < e.idle) {
			next[e.holder] = e
		}
	}
	for _, e := range elections {
		switch {
		case e.holds:
			e.hold(connected)
		case !e.eligible:
			e.unanswered, e.idle = 0, 0
		case e.unanswered >= takeAfter+min(e.rank, maxDelay):
			e.take(connected)
		case e.unanswered > 0 || next[e.holder] == e || silent[e.holder] && e.due():
			e.ask(connected)
		}
		if e.unannounced > 0 {
			e.unannounced, e.idle = e.unannounced-1, 0
			e.send(neighbor.Message{Kind: neighbor.Announcement, Target: e.address, Multicast: true})
		}
	}
}

func (e *election) due() bool { return e.idle > min(e.rank/frontRanks, slowest) }

func (e *election) take(claims bool) {
	e.holds, e.claims, e.holder, e.unanswered, e.unannounced = true, claims, neighbor.MAC{}, 0, announcements
}

func (e *election) hold(connected bool) {
	switch {
	case !e.eligible || !connected:
		if e.claims && !e.eligible {
			e.resign()
		}
		if e.idle >= checkEvery {
			e.ask(false)
		}
		e.claims, e.unanswered = false, 0
	case e.claims:
		if e.idle >= announceEvery {
			e.unannounced = 1
		}
	case e.unanswered >= confirmAfter:
		e.take(true)
	default:
		e.ask(false)
	}
}

// ask sends a probe, which only a holder with a claim answers, or else a request, which any holder answers.
func (e *election) ask(probe bool) {
	m := neighbor.Message{Kind: neighbor.Probe, Target: e.address, Peer: e.holder, Multicast: e.unanswered > 1 || e.holder == neighbor.MAC{}}
	if !probe {
		m.Kind, m.Client = neighbor.Request, e.source
	}
	e.unanswered, e.idle = e.unanswered+1, 0
	e.send(m)
}

// resign makes the standbys hurry, and makes another holder correct the clients' caches.
func (e *election) resign() {
	e.claims, e.unannounced = false, 0
	e.send(neighbor.Message{Kind: neighbor.Probe, Target: e.address, Multicast: true})
}

func (e *election) receive(m neighbor.Message) {
	switch {
	case m.Kind == neighbor.Request:
		if e.holds {
			e.send(m.Answer())
		}
	case m.Kind == neighbor.Probe && e.claims:
		e.send(m.Answer())
		if m.Multicast {
			e.unannounced = max(e.unannounced, 1)
		}
	case m.Kind == neighbor.Probe:
		if m.Peer == e.holder {
			e.unanswered = max(e.unanswered, takeAfter-confirmAfter)
		}
	case e.claims && bytes.Compare(e.self[:], m.Peer[:]) < 0:
		e.unannounced = max(e.unannounced, 1)
	default:
		if e.holds {
			e.resign()
		}
		e.holds, e.holder, e.unanswered = false, m.Peer, 0
	}
}
