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
	// doubtFor gives a holder the time to read the messages that have arrived during its stall.
	doubtFor = 3
	// pauseFor is how long the standbys wait for a holder's next agent.
	pauseFor = 64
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
	resigned      bool // the holder wants a successor
	doubts        int  // ticks for which this node does not announce, and yields to any announcement
	paused        int  // ticks for which this node waits for the holder's next agent
}

// tickAll lets one tick pass.
func tickAll(elections []*election, c connectivity) {
	next, silent := map[neighbor.MAC]*election{}, map[neighbor.MAC]bool{{}: true}
	for _, e := range elections {
		e.idle, e.doubts, e.paused = e.idle+1, max(e.doubts-1, 0), max(e.paused-1, 0)
		if e.holds || !e.eligible || e.paused > 0 {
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
			e.hold(c != cutOff)
		case !e.eligible || e.paused > 0:
			e.unanswered, e.idle = 0, 0
		case e.unanswered >= takeAfter+min(e.rank, maxDelay):
			e.take(c != cutOff)
		case e.unanswered > 0 || next[e.holder] == e || silent[e.holder] && e.due():
			e.ask(c == steady || c == unsteady && e.resigned)
		}
		if e.unannounced > 0 && e.doubts == 0 {
			e.unannounced, e.idle = e.unannounced-1, 0
			e.send(neighbor.Message{Kind: neighbor.Announcement, Target: e.address, Multicast: true})
		}
	}
}

func (e *election) due() bool { return e.idle > min(e.rank/frontRanks, slowest) }

func (e *election) take(claims bool) {
	e.holds, e.claims, e.holder, e.unanswered, e.unannounced = true, claims, neighbor.MAC{}, 0, announcements
	e.doubts = 0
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

// pause makes the standbys wait for this node's next agent.
func (e *election) pause() {
	e.holds, e.claims, e.unannounced = false, false, 0
	for range announcements {
		e.send(neighbor.Message{Kind: neighbor.Pause, Target: e.address, Multicast: true})
	}
}

// receivePause takes the holder's pause, or a standby's reminder that this node's last agent has paused.
func (e *election) receivePause(m neighbor.Message) {
	switch {
	case e.holds:
	case m.Multicast:
		e.holder, e.paused = m.Peer, pauseFor
	default:
		e.unanswered = takeAfter + maxDelay
	}
}

// prevails reports whether this node keeps the address against another machine's reply or announcement. A holder with a
// claim asks nothing, so a reply to it is outdated.
func (e *election) prevails(m neighbor.Message) bool {
	return e.claims && (m.Kind == neighbor.Reply || e.doubts == 0 && bytes.Compare(e.self[:], m.Peer[:]) < 0)
}

func (e *election) receive(m neighbor.Message) {
	switch {
	case m.Kind == neighbor.Pause:
		e.receivePause(m)
	case e.paused > 0 && m.Peer == e.holder && (m.Kind == neighbor.Request || m.Kind == neighbor.Probe):
		e.send(neighbor.Message{Kind: neighbor.Pause, Target: e.address, Peer: m.Peer})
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
			e.unanswered, e.resigned = max(e.unanswered, takeAfter-confirmAfter), true
		}
	case e.prevails(m):
		e.unannounced = max(e.unannounced, 1)
	default:
		if e.holds {
			e.resign()
		}
		e.holds, e.holder, e.unanswered, e.paused, e.resigned = false, m.Peer, 0, 0, false
	}
}
