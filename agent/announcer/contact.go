package announcer

import (
	"context"
	"time"
)

const (
	checkInterval = 500 * time.Millisecond
	checkTimeout  = 2 * time.Second
	// cutOffAfter is how long the servers must be unreachable before the node counts as cut off. It leaves time for a
	// leader election, and for the client to switch to another server.
	cutOffAfter = 5 * time.Second
)

// connectivity says how well the node reaches a server that has a leader.
type connectivity int

const (
	cutOff connectivity = iota
	// unsteady means that a check failed recently. The servers may be at fault, so the node does not displace a cut-off
	// holder.
	unsteady
	steady
)

// contact tracks whether the node reaches a server that has a leader.
type contact struct {
	check                    func(context.Context) error
	result                   chan error // nil unless a check is under way
	checked, reached, failed time.Time
}

// poll collects the last check's result, and starts the next check if it is needed and due. extra lengthens cutOffAfter.
// Only the time of a failed check is kept, not its error.
func (c *contact) poll(ctx context.Context, now time.Time, needed bool, extra time.Duration) connectivity {
	select {
	case err := <-c.result:
		c.result = nil
		if err == nil {
			c.reached = c.checked
		} else {
			c.failed = now
		}
	default:
	}
	if needed && c.result == nil && now.Sub(c.checked) >= checkInterval {
		result := make(chan error, 1)
		c.result = result
		c.checked = now
		go func() {
			ctx, cancel := context.WithTimeout(ctx, checkTimeout)
			defer cancel()
			result <- c.check(ctx)
		}()
	}
	switch {
	case now.Sub(c.reached) >= cutOffAfter+extra:
		return cutOff
	case now.Sub(c.failed) < cutOffAfter+extra:
		return unsteady
	}
	return steady
}

// wait returns when no check is under way.
func (c *contact) wait() {
	if c.result != nil {
		<-c.result
	}
}
