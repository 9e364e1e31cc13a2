package virtualip

import (
	"bytes"
	"net/netip"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
	"github.com/holt-project/holt/internal/linux/neighbor/grace"
)

const (
	heartbeatInterval = 200 * time.Millisecond
	// silence is the time without a heartbeat after which the holder counts as lost in a calm cluster.
	silence = 3 * heartbeatInterval
	// stallSilence replaces silence for a holder whose process is known to be alive. Moving the address resets its connections,
	// and clients then cannot tell whether their writes were applied. It must not exceed lifetime minus renewInterval, or the
	// holder's kernel could remove the address first.
	stallSilence = 2 * time.Second
	// turnInterval is the time between the turns of two servers to take over; see delayOf.
	turnInterval = 150 * time.Millisecond
	// leaderless is how long a server may know no leader and still claim the address. An election fits into it.
	leaderless = 3 * time.Second
	// doubtTicks is the number of ticks in which a holder reads the messages that have arrived during its stall.
	doubtTicks = 3
)

// The kind of a heartbeat is the sender's state.
const (
	claiming     = neighbor.Announcement
	doubting     = neighbor.Reply
	withoutClaim = neighbor.Request
	standingBy   = neighbor.Probe
)

// election decides whether this server holds the address. It reads no clock and does no I/O.
type election struct {
	self  neighbor.MAC
	delay time.Duration // from delayOf
	// processState returns what is known about the process of the server at an address.
	processState func(now time.Time, server netip.Addr) grace.State

	// holds says that the address is on this server's interface, and claims that the server announces it too. A server
	// without a leader holds without a claim: it can tell clients what is wrong until a better server takes over.
	holds, claims bool
	doubts        int // ticks for which the holder does not announce, and yields to any announcement

	holder  neighbor.MAC // the other machine that claimed the address last
	awaited netip.Addr   // the holder's own address, if it gets the extra time
	grace   grace.Period

	heard                  time.Time // when the wait for the holder's next heartbeat began
	holderSpoke            time.Time // when the holder's last heartbeat arrived, with or without a claim
	awake                  time.Time // when this process last handled a tick or a message, or the last tick that it means to skip
	sawLeader, sawNoLeader time.Time // the last ticks with and without a Raft leader
	took                   time.Time // when this server last took the address over
	claimed                time.Time // the last tick at which this server claimed the address
}

// delayOf returns how long a server waits beyond silence. The servers take turns in the order of their addresses. If two took
// over together, clients could connect to the one that then has to yield, and their requests would fail.
func delayOf(own netip.Addr, members []netip.AddrPort) (delay time.Duration) {
	for _, member := range members {
		if member.Addr().Less(own) {
			delay += turnInterval
		}
	}
	return delay
}

func (e *election) state() neighbor.Kind {
	switch {
	case !e.holds:
		return standingBy
	case !e.claims:
		return withoutClaim
	case e.doubts > 0:
		return doubting
	}
	return claiming
}

// isSettled reports whether the last tick found a leader, and left this server either claiming or standing by without doubts.
func (e *election) isSettled() bool {
	return e.sawLeader.After(e.sawNoLeader) && e.doubts == 0 && e.holds == e.claims
}

// noticeStall detects that the process has just started or was suspended. It then has to listen before it acts, because
// another server may have taken the address in the meantime.
func (e *election) noticeStall(now time.Time) {
	stall := now.Sub(e.awake)
	if stall > silence-heartbeatInterval {
		e.heard = now
		e.doubts = doubtTicks
		if e.holds {
			e.grace.Stalled(now, stall)
		}
	}
	e.awake = now
}

func (e *election) tick(now time.Time, knowsLeader bool) {
	e.doubts = max(e.doubts-1, 0)
	e.noticeStall(now)
	if knowsLeader {
		e.sawLeader = now
	} else {
		e.sawNoLeader = now
	}
	extra := e.grace.Extra(now)
	silent := now.Sub(e.heard)
	switch {
	case now.Sub(e.sawLeader) > leaderless+extra:
		e.claims = false
		e.heard = now
	case silent <= silence/2: // too early to act
	case e.holds:
		e.claims = true
	case silent > e.toleratedSilence(now)+e.delay:
		e.holds = true
		e.claims = true
		e.took = now
	}
	if e.claims {
		e.claimed = now
	}
}

// toleratedSilence returns how long the holder may go without claiming the address.
func (e *election) toleratedSilence(now time.Time) time.Duration {
	if !e.awaited.IsValid() {
		return silence
	}
	state := e.processState(now, e.awaited)
	if state == grace.Exited {
		return silence
	}
	tolerated := silence + e.grace.Extra(now)
	isStalled := state == grace.Alive && now.Sub(e.holderSpoke) > silence/2
	if isStalled {
		return max(tolerated, stallSilence)
	}
	return tolerated
}

// standAside gives up the address, and keeps the next tick from taking it.
func (e *election) standAside(now time.Time) {
	e.holds = false
	e.claims = false
	e.heard = now
}

// receive takes a message about the address.
func (e *election) receive(now time.Time, m neighbor.Message) {
	e.noticeStall(now)
	switch {
	case m.Kind == claiming:
		e.receiveClaim(now, m)
	case !m.Frame: // other ARP or NDP traffic says nothing about the election
	case m.Kind == doubting:
		e.heard = now
	case m.Kind == standingBy && m.Peer == e.holder:
		e.awaited = netip.Addr{}
	case m.Kind == withoutClaim && e.state() == withoutClaim && !e.precedes(m.Peer):
		e.holds = false
		e.holder = m.Peer
		e.awaited = m.Sender
		e.heard = now
	case m.Kind == withoutClaim && !e.holds && now.Sub(e.sawNoLeader) < leaderless+e.grace.Extra(now):
		e.heard = now // the leader is new, so the holder may still learn of it
	}
	if m.Frame && m.Peer == e.holder {
		e.holderSpoke = now
	}
	e.grace.Adopt(now, m.Grace)
}

// receiveClaim leaves the address with the lower MAC if two servers claim it.
func (e *election) receiveClaim(now time.Time, m neighbor.Message) {
	// Two servers that took the address together have not raised a false alarm. Nor has a server after a long cut.
	if m.Frame && now.Sub(e.claimed) < leaderless && e.claimed.Sub(e.took) > silence {
		e.grace.Overtaken(now)
	}
	if e.state() == claiming && e.precedes(m.Peer) {
		return
	}
	if m.Frame || !m.Marked || m.Peer != e.holder {
		e.awaited = m.Sender
	}
	e.holds = false
	e.claims = false
	e.holder = m.Peer
	e.heard = now
}

func (e *election) precedes(other neighbor.MAC) bool { return bytes.Compare(e.self[:], other[:]) < 0 }
