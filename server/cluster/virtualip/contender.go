package virtualip

import (
	"net/netip"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

const (
	// announceInterval allows three announcements a second, so the budget always has room for a survey. It is well below the
	// silence after which a server without frames takes over.
	announceInterval = 370 * time.Millisecond
	// surveyInterval is the time between the holder's requests for its own address.
	surveyInterval = 5 * time.Second
)

// contender sends the messages of an election.
type contender struct {
	election
	ip, own netip.Addr
	// send sends a frame to all servers too.
	send func(neighbor.Message) error

	budget                    neighbor.Budget
	conflict                  neighbor.Conflict
	told                      neighbor.Kind // the state in the last heartbeat
	beat, announced, surveyed time.Time
}

// hear takes any message of the link.
func (c *contender) hear(now time.Time, m neighbor.Message) {
	if m.Target != c.ip {
		return
	}
	if m.Kind == neighbor.Reply && !m.Frame {
		c.conflict.Answered(m.Peer)
	}
	c.receive(now, m)
}

// speak sends the messages that are due.
func (c *contender) speak(now time.Time) (err error) {
	state := c.state()
	if state != c.told || due(now, c.beat, heartbeatInterval) {
		c.told, c.beat, err = state, now, c.heartbeat(now, state)
	}
	if !c.holds {
		c.conflict = neighbor.Conflict{}
		c.announced = time.Time{}
		c.surveyed = now
	}
	spend := func(m neighbor.Message) bool {
		m.Target = c.ip
		m.Multicast = true
		return err == nil && c.budget.Spend(neighbor.VirtualIPShare, func() { err = c.send(m) })
	}
	if state == claiming && due(now, c.announced, announceInterval) && spend(neighbor.Message{Kind: neighbor.Announcement}) {
		c.announced = now
	}
	if state == claiming && due(now, c.surveyed, surveyInterval) && spend(neighbor.Message{Kind: neighbor.Request, Client: c.own}) {
		c.surveyed = now
		c.conflict.Asked()
	}
	return err
}

// due rounds to the nearest tick.
func due(now, last time.Time, interval time.Duration) bool {
	return now.Sub(last) > interval-tickInterval/2
}

func (c *contender) heartbeat(now time.Time, state neighbor.Kind) error {
	return c.send(neighbor.Message{Kind: state, Target: c.ip, Frame: true, Multicast: c.holds, Sender: c.own, Patience: c.patience.Extra(now)})
}
