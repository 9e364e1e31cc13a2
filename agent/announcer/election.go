package announcer

import (
	"bytes"
	"net/netip"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

// The times of an election, in ticks.
const (
	// takeAfter is the number of unanswered questions after which the first standby takes over. Each rank waits one more,
	// up to maxDelay.
	takeAfter = 6
	maxDelay  = 5
	// confirmAfter is the same number for a holder that regains its claim, and for the first standby after a resignation.
	// So many of the questions must go by ARP, unless the holder speaks frames.
	confirmAfter = 2
	// A holder with a claim announces every announceEvery. A holder without a claim looks for another every checkEvery.
	announceEvery = 32
	checkEvery    = 6
	// A standby asks one tick less often for each frontRanks nodes ahead of it, but at least every slowest.
	frontRanks = 8
	slowest    = 64
	// announcements follow a takeover, because one may be lost.
	announcements = 3
	// doubtFor gives a holder the time to read the messages that have arrived during its stall.
	doubtFor = 3
	// pauseFor is how long the standbys wait for a holder's next agent.
	pauseFor = 64
	// overtakenWithin is the time after a holder's last claim in which another node's claim is a false alarm.
	overtakenWithin = 20
)

// election is this node's part in holding one address. It reads no clock and does no I/O.
type election struct {
	address, source netip.Addr // source is the node's own address on the link
	self            neighbor.MAC
	// send sends frames and answers at once. Other ARP waits in the outbox.
	send     func(neighbor.Message)
	outbox   outbox
	conflict neighbor.Conflict

	eligible bool
	rank     int
	speaks   bool // the holder speaks frames
	extra    int  // ticks by which a takeover waits longer

	holds, claims bool
	holder        neighbor.MAC // the other machine that answered last
	unanswered    int
	asked         int // the unanswered questions that went by ARP
	idle          int // ticks since the last question or announcement
	unannounced   int
	resigned      bool // the holder wants a successor
	doubts        int  // ticks for which this node does not announce, and yields to any announcement
	paused        int  // ticks for which this node waits for the holder's next agent
	tenure        int  // ticks for which this node has claimed the address since it took it
	settled       int  // ticks for which another node's claim is a false alarm
}

// tickAll lets one tick pass.
func tickAll(elections []*election, c connectivity) {
	next := map[neighbor.MAC]*election{}
	silent := map[neighbor.MAC]bool{{}: true}
	for _, e := range elections {
		e.idle++
		e.doubts = max(e.doubts-1, 0)
		e.paused = max(e.paused-1, 0)
		e.settled = max(e.settled-1, 0)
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
			e.unanswered = 0
			e.asked = 0
			e.idle = 0
		case e.unanswered >= takeAfter+e.delay()+e.extra && (e.speaks || e.asked >= confirmAfter):
			e.take(c != cutOff)
		case e.unanswered > 0 || next[e.holder] == e || silent[e.holder] && e.due():
			e.ask(c == steady || c == unsteady && e.resigned)
		}
		if e.unannounced > 0 && e.doubts == 0 {
			e.unannounced--
			e.idle = 0
			e.tell(neighbor.Announcement)
		}
	}
}

func (e *election) due() bool { return e.idle > min(e.rank/frontRanks, slowest) }

func (e *election) delay() int { return min(e.rank, maxDelay) }

// tell sends a frame to all nodes.
func (e *election) tell(kind neighbor.Kind) {
	e.send(neighbor.Message{Kind: kind, Target: e.address, Frame: true, Multicast: true, Peer: e.holder})
}

func (e *election) take(claims bool) {
	e.holds = true
	e.claims = claims
	e.holder = neighbor.MAC{}
	e.unanswered = 0
	e.asked = 0
	e.unannounced = announcements
	e.doubts = 0
	e.tenure = 0
	e.outbox.urgent = true
	e.outbox.repeats = announcements - 1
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
		e.claims = false
		e.unanswered = 0
	case e.claims:
		e.tenure++
		if e.tenure > takeAfter { // two nodes that take the address together raise no false alarm
			e.settled = overtakenWithin
		}
		if e.tenure%announceEvery == 0 {
			e.unannounced = max(e.unannounced, 1)
			e.outbox.refresh()
		}
	case e.unanswered >= confirmAfter:
		e.take(true)
	default:
		e.ask(false)
	}
}

// ask sends a probe, which only a holder with a claim answers, or else a request, which any holder answers.
func (e *election) ask(probe bool) {
	unknown := e.holds || e.holder == neighbor.MAC{}
	m := neighbor.Message{Kind: neighbor.Probe, Target: e.address, Peer: e.holder, Multicast: e.unanswered > 1 || unknown, Frame: true}
	if !probe {
		m.Kind = neighbor.Request
		m.Client = e.source
	}
	e.send(m)
	// An unknown holder gets the time to answer a frame first, so that it does not answer many nodes by ARP.
	if !e.speaks && (e.holds || !unknown || e.unanswered > 1) {
		m.Frame = false
		m.Multicast = unknown || e.asked > 0 && m.Multicast
		e.outbox.question = m
	}
	if e.speaks || unknown || e.unanswered > 0 { // else the question counts once it has left the outbox
		e.unanswered++
		e.idle = 0
	}
	if !e.speaks && e.asked == 0 { // the ranks keep their order while the first question waits for the budget
		e.unanswered = min(e.unanswered, takeAfter-1)
	}
}

// resign makes the standbys hurry, and makes another holder correct the clients' caches.
func (e *election) resign() {
	e.claims = false
	e.unannounced = 0
	e.settled = 0
	e.conflict = neighbor.Conflict{}
	e.outbox = outbox{notice: neighbor.Probe}
	e.tell(neighbor.Probe)
}

// pause makes the standbys wait for this node's next agent.
func (e *election) pause() {
	e.holds = false
	e.claims = false
	e.unannounced = 0
	e.outbox = outbox{notice: neighbor.Pause}
	for range announcements {
		e.tell(neighbor.Pause)
	}
}

// receivePause takes the holder's pause, or a standby's reminder that this node's last agent has paused.
func (e *election) receivePause(m neighbor.Message) {
	switch {
	case e.holds:
	case m.Multicast:
		e.holder = m.Peer
		e.paused = pauseFor
	default:
		e.unanswered = takeAfter + maxDelay
		e.asked = confirmAfter
	}
}

// prevails reports whether this node keeps the address against another machine's reply or announcement. A holder with a
// claim has no question open, so a reply to it is outdated or belongs to a survey.
func (e *election) prevails(m neighbor.Message) bool {
	return e.claims && (m.Kind == neighbor.Reply || e.doubts == 0 && bytes.Compare(e.self[:], m.Peer[:]) < 0)
}

// insist announces the address again, because clients may have learned another machine.
func (e *election) insist() {
	e.unannounced = max(e.unannounced, 1)
	e.outbox.urgent = true
}

func (e *election) receive(m neighbor.Message) {
	switch {
	case m.Kind == neighbor.Pause:
		e.receivePause(m)
	case e.paused > 0 && m.Peer == e.holder && (m.Kind == neighbor.Request || m.Kind == neighbor.Probe):
		e.send(neighbor.Message{Kind: neighbor.Pause, Target: e.address, Peer: m.Peer, Frame: m.Frame})
	case m.Kind == neighbor.Request:
		if e.holds {
			e.send(m.Answer())
		}
	case m.Kind == neighbor.Probe && e.claims:
		e.send(m.Answer())
		if m.Multicast {
			e.insist()
		}
	case m.Kind == neighbor.Probe:
		if m.Peer == e.holder && !e.holds {
			e.unanswered = max(e.unanswered, takeAfter-confirmAfter)
			e.resigned = true
		}
	case e.prevails(m):
		e.holder = m.Peer // so that it gets the announcement by unicast too
		e.insist()
	default:
		e.holder = m.Peer
		if e.holds {
			e.resign()
		}
		e.holds = false
		e.unanswered = 0
		e.asked = 0
		e.paused = 0
		e.resigned = false
	}
}
