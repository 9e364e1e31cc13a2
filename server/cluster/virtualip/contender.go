package virtualip

import (
	"net/netip"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/linux/neighbor"
)

const (
	// announceInterval allows three announcements a second, so the budget always has room for a survey. It is well below the
	// silence after which a server without frames takes over.
	announceInterval = 370 * time.Millisecond
	// surveyInterval is the time between the holder's requests for the virtual IP, which reveal other
	// machines that answer for it.
	surveyInterval = 5 * time.Second
)

// contender sends the messages of an election.
type contender struct {
	election
	ip, own netip.Addr
	// send sends a frame to all servers too.
	send func(neighbor.Message) error
	// outsiders outlives the contender, which starts again when the link fails.
	outsiders *outsiders

	budget                                      neighbor.Budget
	conflict                                    neighbor.Conflict
	lastState                                   neighbor.Kind // the state in the last heartbeat
	lastHeartbeat, lastAnnouncement, lastSurvey time.Time
	lastTick                                    time.Time
}

// hear handles a message from the link, and ignores those about other addresses.
func (c *contender) hear(now time.Time, m neighbor.Message) {
	if m.Target != c.ip {
		return
	}
	if m.Kind == neighbor.Reply && !m.Frame {
		c.conflict.Answered(m.Peer)
	}
	c.receive(now, m)
	keepsClaim := m.Kind == claiming && c.holds
	c.outsiders.hear(now, m, keepsClaim)
}

// planTick returns when decide must be called next. While the election is settled, it skips the ticks that would have nothing to
// decide or send, because each wake-up costs an idle server more than the tick itself.
func (c *contender) planTick() time.Time {
	soonest := c.lastTick.Add(tickInterval)
	if !c.isSettled() {
		return soonest
	}
	deadlines := []time.Time{c.lastTick.Add(heartbeatInterval), c.lastHeartbeat.Add(heartbeatInterval)}
	if c.holds {
		deadlines = append(deadlines, c.lastAnnouncement.Add(announceInterval.Round(tickInterval)))
	} else {
		deadlines = append(deadlines, c.heard.Add(heartbeatInterval+tickInterval)) // the holder's heartbeat is then late
	}
	next := slices.MinFunc(deadlines, time.Time.Compare)
	if !next.After(soonest) {
		return soonest
	}
	c.awake = next.Add(-tickInterval) // skipped ticks are not a stall
	return next
}

// tickIsOverdue reports whether decide must be called even if more messages are queued.
func (c *contender) tickIsOverdue(now time.Time) bool { return due(now, c.lastTick, heartbeatInterval) }

// decide advances the election by one tick.
func (c *contender) decide(now time.Time, knowsLeader bool) {
	c.lastTick = now
	c.outsiders.update(now)
	if c.outsiders.yielding {
		c.standAside(now)
	}
	c.tick(now, knowsLeader)
}

// speak sends the messages that are due. It stops sending at the first error, but still updates its state before it returns
// the error, so a failed message counts as sent. A multicast that the budget does not allow stays due.
func (c *contender) speak(now time.Time) (err error) {
	state := c.state()
	if state != c.lastState || due(now, c.lastHeartbeat, heartbeatInterval) {
		err = c.heartbeat(now, state)
		c.lastState = state
		c.lastHeartbeat = now
	}
	if !c.holds {
		c.conflict = neighbor.Conflict{}
		c.lastAnnouncement = time.Time{}
		c.lastSurvey = now
	}
	if err != nil || state != claiming {
		return err
	}

	if due(now, c.lastAnnouncement, announceInterval) {
		spent, err := c.multicast(neighbor.Message{Kind: neighbor.Announcement})
		if spent {
			c.lastAnnouncement = now
		}
		if err != nil {
			return err
		}
	}
	if due(now, c.lastSurvey, surveyInterval) {
		spent, err := c.multicast(neighbor.Message{Kind: neighbor.Request, Client: c.own})
		if spent {
			c.lastSurvey = now
			c.conflict.Asked()
		}
		return err
	}
	return nil
}

// multicast sends a message about the address to the whole link, if the budget allows it. spent reports whether it did.
func (c *contender) multicast(m neighbor.Message) (spent bool, err error) {
	m.Target = c.ip
	m.Multicast = true
	spent = c.budget.Spend(neighbor.VirtualIPShare, func() { err = c.send(m) })
	return spent, err
}

// due reports whether the interval has passed since last, rounded to the nearest tick.
func due(now, last time.Time, interval time.Duration) bool {
	return now.Sub(last) > interval-tickInterval/2
}

func (c *contender) heartbeat(now time.Time, state neighbor.Kind) error {
	return c.send(neighbor.Message{
		Kind:      state,
		Target:    c.ip,
		Peer:      c.outsiders.receiver(),
		Frame:     true,
		Multicast: c.holds,
		Sender:    c.own,
		Grace:     c.grace.Extra(now),
	})
}
