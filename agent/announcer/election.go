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
	// confirmAfter replaces takeAfter for a holder that regains its claim, and for the first standby after a resignation.
	// It is also the number of questions that must be sent by ARP before a takeover, unless the holder speaks frames.
	confirmAfter = 2
	// A holder with a claim announces every announceEvery. A holder without a claim looks for another every checkEvery.
	announceEvery = 32
	checkEvery    = 6
	// A standby waits one more tick between questions for every frontRanks nodes ahead of it, up to maxIdleTicks.
	frontRanks   = 8
	maxIdleTicks = 64
	// announcements is how many announcements follow a takeover, because any one of them may be lost.
	announcements = 3
	// doubtFor gives a holder time to read the messages that arrived while it was stalled.
	doubtFor = 3
	// pauseFor is how long the standbys wait for a holder's next agent.
	pauseFor = 64
	// overtakenWithin is how long after this node's last claim a claim by another node counts as a false alarm.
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
	doubtTicks    int  // ticks for which this node does not announce, and yields to any announcement
	paused        int  // ticks for which this node waits for the holder's next agent
	tenure        int  // ticks for which this node has claimed the address since it took it
	settled       int  // ticks for which another node's claim is a false alarm
}

// tickAll advances all elections of one IP family by one tick. While a holder keeps answering, a standby asks it about
// only one of its addresses per tick, taking them in turn. Once an answer is missing, it asks about all of them.
func tickAll(elections []*election, c connectivity) {
	next := map[neighbor.MAC]*election{}      // for each holder, the election that has waited longest to ask
	silent := map[neighbor.MAC]bool{{}: true} // the zero MAC stands for an unknown holder
	for _, e := range elections {
		e.idle++
		e.doubtTicks = max(e.doubtTicks-1, 0)
		e.paused = max(e.paused-1, 0)
		e.settled = max(e.settled-1, 0)
		if e.holds || !e.eligible || e.paused > 0 {
			continue
		}
		if e.unanswered > 0 {
			silent[e.holder] = true
		}
		other := next[e.holder]
		if e.due() && (other == nil || other.idle < e.idle) {
			next[e.holder] = e
		}
	}

	for _, e := range elections {
		holderTimedOut := e.unanswered >= takeAfter+e.delay()+e.extra
		askedEnough := e.speaks || e.asked >= confirmAfter
		switch {
		case e.holds:
			e.hold(c != cutOff)
		case !e.eligible || e.paused > 0:
			e.unanswered = 0
			e.asked = 0
			e.idle = 0
		case holderTimedOut && askedEnough:
			e.take(c != cutOff)
		case e.unanswered > 0, next[e.holder] == e, silent[e.holder] && e.due():
			mayDisplaceCutOffHolder := c == steady || (c == unsteady && e.resigned)
			e.ask(mayDisplaceCutOffHolder)
		}
		if e.unannounced > 0 && e.doubtTicks == 0 {
			e.unannounced--
			e.idle = 0
			e.broadcast(neighbor.Announcement)
		}
	}
}

// due reports whether it is time for a standby's next question.
func (e *election) due() bool { return e.idle > min(e.rank/frontRanks, maxIdleTicks) }

// delay returns how many more ticks than the first standby this node waits before it takes over.
func (e *election) delay() int { return min(e.rank, maxDelay) }

// broadcast sends a frame to all nodes.
func (e *election) broadcast(kind neighbor.Kind) {
	e.send(neighbor.Message{Kind: kind, Target: e.address, Frame: true, Multicast: true, Peer: e.holder})
}

// take makes this node the holder, and schedules the announcements.
func (e *election) take(claims bool) {
	e.holds = true
	e.claims = claims
	e.holder = neighbor.MAC{}
	e.unanswered = 0
	e.asked = 0
	e.unannounced = announcements
	e.doubtTicks = 0
	e.tenure = 0
	e.outbox.urgent = true
	e.outbox.repeats = announcements - 1
}

// hold is a holder's work for one tick. A holder without a claim keeps asking whether another machine has the address.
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
	// Give an unknown holder time to answer the frame first, so that it does not have to answer many nodes by ARP.
	if !e.speaks && (e.holds || !unknown || e.unanswered > 1) {
		m.Frame = false
		m.Multicast = unknown || (e.asked > 0 && m.Multicast)
		e.outbox.question = m
	}
	if e.speaks || unknown || e.unanswered > 0 { // otherwise the pacer counts the question when it sends it
		e.unanswered++
		e.idle = 0
	}
	if !e.speaks && e.asked == 0 { // the ranks keep their order while the first question waits for the budget
		e.unanswered = min(e.unanswered, takeAfter-1)
	}
}

// resign gives up the claim and sends a probe. The probe shortens the standbys' wait, and makes any other holder announce
// itself again, which corrects the clients' caches.
func (e *election) resign() {
	e.claims = false
	e.unannounced = 0
	e.settled = 0
	e.conflict = neighbor.Conflict{}
	e.outbox = outbox{notice: neighbor.Probe}
	e.broadcast(neighbor.Probe)
}

// pause makes the standbys wait for this node's next agent.
func (e *election) pause() {
	e.holds = false
	e.claims = false
	e.unannounced = 0
	e.outbox = outbox{notice: neighbor.Pause}
	for range announcements {
		e.broadcast(neighbor.Pause)
	}
}

// receivePause handles a pause. A multicast pause comes from a holder that is restarting. A unicast pause is a standby's
// reminder that this node's previous agent held the address, so this agent takes it without waiting.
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
	if !e.claims {
		return false
	}
	if m.Kind == neighbor.Reply {
		return true
	}
	hasLowerMAC := bytes.Compare(e.self[:], m.Peer[:]) < 0
	return e.doubtTicks == 0 && hasLowerMAC
}

// insist announces the address again, because clients may have learned another machine.
func (e *election) insist() {
	e.unannounced = max(e.unannounced, 1)
	e.outbox.urgent = true
}

// receive handles another machine's message about the address.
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
