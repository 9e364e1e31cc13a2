package announcer

import (
	"slices"
	"time"

	"github.com/holt-project/holt/internal/neighbor"
)

// routineInterval is the least time between two packets that can wait. It leaves most of the budget to a takeover.
const routineInterval = 450 * time.Millisecond

// outbox has the ARP or NDP that one election wants to send.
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
		o.repeats, o.survey = max(o.repeats, 1), true
	}
}

// pacer sends the ARP or NDP of all addresses of one family, within the budget.
type pacer struct {
	budget  neighbor.Budget
	opens   time.Time // no announcement goes earlier, because the last agent may have used the budget up
	sent    int
	routine time.Time // of the last packet that could wait
}

// try sends a message if the budget allows it.
func (p *pacer) try(e *election, m neighbor.Message) bool {
	m.Target = e.address
	if m.Kind == neighbor.Announcement && time.Now().Before(p.opens) {
		return false
	}
	return p.budget.Spend(neighbor.LoadBalancerShare, func() {
		p.sent++
		e.outbox.turn = p.sent
		e.send(m)
	})
}

// flush empties the outboxes as far as the budget allows. The elections take turns.
func (p *pacer) flush(now time.Time, elections []*election) {
	slices.SortFunc(elections, func(a, b *election) int { return a.outbox.turn - b.outbox.turn })
	announcement := neighbor.Message{Kind: neighbor.Announcement, Multicast: true}
	for _, e := range elections {
		if e.outbox.urgent && e.doubts == 0 && p.try(e, announcement) {
			e.outbox.urgent = false
		}
		if e.outbox.notice != 0 {
			p.try(e, neighbor.Message{Kind: e.outbox.notice, Multicast: true})
		}
	}
	for _, e := range elections {
		switch out := &e.outbox; {
		case e.doubts > 0 || now.Sub(p.routine) < routineInterval:
		case out.repeats > 0 && p.try(e, announcement):
			p.routine, out.repeats = now, out.repeats-1
		case out.survey && e.claims && p.try(e, neighbor.Message{Kind: neighbor.Request, Client: e.source, Multicast: true}):
			p.routine, out.survey = now, false
			e.conflict.Asked()
		}
	}
	// Each rank waits one more round, so the nodes first ask for the addresses that they will take.
	slices.SortFunc(elections, func(a, b *election) int { return a.outbox.turn - b.outbox.turn + (a.delay()-b.delay())*len(elections) })
	for _, e := range elections {
		if q := e.outbox.question; q.Kind != 0 && p.try(e, q) {
			e.asked, e.unanswered = e.asked+1, max(e.unanswered, 1)
		}
		e.outbox.notice, e.outbox.question = 0, neighbor.Message{}
	}
}
