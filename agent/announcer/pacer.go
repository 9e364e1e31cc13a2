package announcer

import (
	"slices"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

const (
	// commonShare is the budget for routine packets. It leaves one packet for announcing a takeover, which clients and
	// nodes without frames are waiting for.
	commonShare = neighbor.LoadBalancerShare - 1
	// routineInterval is the minimum time between two repeats or surveys. It leaves half of the budget to a takeover.
	routineInterval = 550 * time.Millisecond
	// watchInterval is the minimum time between two questions that no takeover waits for. It spreads them over the second.
	watchInterval = 2 * tickInterval
)

var announcement = neighbor.Message{Kind: neighbor.Announcement, Multicast: true}

// outbox holds the ARP or NDP packets that one election is waiting to send.
type outbox struct {
	// urgent is an announcement that clients wait for.
	urgent bool
	// repeats counts further announcements. survey is the holder's request for its own address, which follows them.
	repeats int
	survey  bool
	// notice is a resignation or a pause, for nodes without frames. It lasts for one tick, as the question does.
	notice   neighbor.Kind
	question neighbor.Message
	turn     int // the pacer's count at this election's last packet
}

// refresh asks for an announcement and a survey, unless the last ones still wait.
func (o *outbox) refresh() {
	if !o.survey {
		o.repeats = max(o.repeats, 1)
		o.survey = true
	}
}

// pacer sends the ARP or NDP of all addresses of one family, within the budget.
type pacer struct {
	budget           neighbor.Budget
	opens            time.Time // nothing is sent earlier, because the previous agent may have spent the budget
	sent             int
	routine, watched time.Time // of the last packet of each kind
}

// try sends a message if the machine has sent fewer than share packets in the last second.
func (p *pacer) try(e *election, m neighbor.Message, share int) bool {
	m.Target = e.address
	if time.Now().Before(p.opens) {
		return false
	}
	return p.budget.Spend(share, func() {
		p.sent++
		e.outbox.turn = p.sent
		e.send(m)
	})
}

// ask sends the election's question, if there is one and the share allows it.
func (p *pacer) ask(e *election, share int) bool {
	if e.outbox.question.Kind == 0 || !p.try(e, e.outbox.question, share) {
		return false
	}
	e.asked++
	e.unanswered = max(e.unanswered, 1)
	e.idle = 0
	e.outbox.question = neighbor.Message{}
	return true
}

// flush empties the outboxes as far as the budget allows. The elections take turns.
func (p *pacer) flush(now time.Time, elections []*election) {
	slices.SortFunc(elections, func(a, b *election) int { return a.outbox.turn - b.outbox.turn })
	silent := map[neighbor.MAC]bool{}
	for _, e := range elections {
		if e.outbox.urgent && e.doubtTicks == 0 && p.try(e, announcement, neighbor.LoadBalancerShare) {
			e.outbox.urgent = false
		}
		if e.outbox.notice != 0 {
			p.try(e, neighbor.Message{Kind: e.outbox.notice, Multicast: true}, neighbor.LoadBalancerShare)
		}
		if e.unanswered > 0 {
			silent[e.holder] = true
		}
	}
	if len(silent) == 0 {
		p.repeat(now, elections)
	}

	// Each rank waits one more round, so the nodes first ask for the addresses that they will take.
	slices.SortFunc(elections, func(a, b *election) int {
		rankOffset := (a.delay() - b.delay()) * len(elections)
		return a.outbox.turn - b.outbox.turn + rankOffset
	})
	for _, e := range elections {
		if silent[e.holder] && e.asked < confirmAfter {
			p.ask(e, neighbor.LoadBalancerShare)
		}
	}
	for _, e := range elections {
		if now.Sub(p.watched) >= watchInterval && p.ask(e, commonShare) {
			p.watched = now
		}
		e.outbox.notice = 0
		e.outbox.question = neighbor.Message{}
	}
}

// repeat sends one further announcement or survey, if it is time for one.
func (p *pacer) repeat(now time.Time, elections []*election) {
	for _, e := range elections {
		out := &e.outbox
		switch {
		case e.doubtTicks > 0 || now.Sub(p.routine) < routineInterval:
		case out.repeats > 0 && p.try(e, announcement, commonShare):
			p.routine = now
			out.repeats--
		case out.survey && e.claims && p.try(e, neighbor.Message{Kind: neighbor.Request, Client: e.source, Multicast: true}, commonShare):
			p.routine = now
			out.survey = false
			e.conflict.Asked()
		}
	}
}
