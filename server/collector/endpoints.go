package collector

import (
	"net/netip"
	"slices"
	"time"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

// followedNode has what a follower needs to subtract one node's counters. It is empty before the node's first answer.
type followedNode struct {
	counters map[uint64]followedCounter
}

type followedCounter struct {
	last nodestats.Counter
	// marks has one entry for each round in which requests were waiting without a break, back to the last one before HangTime.
	marks []startMark
}

// startMark says how many requests had started by a time.
type startMark struct {
	time    time.Time
	started uint64
}

// advance adds what has happened since the node's previous answer. Its first answer only describes the present.
func (n *followedNode) advance(counters []nodestats.Counter, endpoints map[netip.Addr]Endpoint) {
	previous := n.counters
	n.counters = make(map[uint64]followedCounter, len(counters))
	for _, c := range counters {
		address, err := netip.ParseAddr(c.Host)
		if err != nil {
			continue
		}
		before := previous[c.ID]
		followed := followedCounter{last: c, marks: withMark(before.marks, c)}
		n.counters[c.ID] = followed

		e := endpoints[address]
		e.Open.Requests += c.Open.Requests
		e.Open.Connections += c.Open.Connections
		e.Waiting += waitingOf(c)
		e.Hanging += followed.hanging()
		if previous != nil {
			e.Traffic = e.Traffic.Plus(c.Traffic.Since(before.last.Traffic))
		}
		endpoints[address] = e
	}
}

func waitingOf(c nodestats.Counter) uint64 { return c.Started - min(c.Started, c.Total) }

// startedOf also counts the responses that are still being sent, which Started leaves out. An agent of v0.4.0 has them in Total.
func startedOf(c nodestats.Counter) uint64 { return max(c.Started, c.Total+c.Open.Requests) }

func withMark(marks []startMark, c nodestats.Counter) []startMark {
	if waitingOf(c) == 0 {
		return nil
	}
	marks = append(marks, startMark{time: time.Now(), started: startedOf(c)})
	firstRecent := slices.IndexFunc(marks, func(m startMark) bool { return time.Since(m.time) < HangTime })
	return marks[max(firstRecent-1, 0):]
}

// hanging returns how many of the waiting requests are certainly older than HangTime.
func (c followedCounter) hanging() uint64 {
	if len(c.marks) == 0 || time.Since(c.marks[0].time) < HangTime {
		return 0
	}
	// If more requests are waiting than have started lately, the rest must be older.
	waiting := waitingOf(c.last)
	started := startedOf(c.last)
	startedLately := started - min(started, c.marks[0].started)
	return waiting - min(waiting, startedLately)
}
