package neighbor

// conflictAfter is the number of answered requests that prove a lasting conflict. A former holder answers fewer.
const conflictAfter = 3

// Conflict detects a second machine that keeps answering for an address. The holder periodically sends a request for its
// own address, because requests get through switches that suppress announcements. The zero value has seen no conflict.
type Conflict struct {
	open  bool // the last request has no answer yet
	score int
	rival MAC
}

// Asked records a request.
func (c *Conflict) Asked() {
	if c.open {
		c.score = max(c.score-1, 0)
	}
	c.open = true
	if c.score == 0 {
		c.rival = MAC{}
	}
}

// Answered records a reply.
func (c *Conflict) Answered(by MAC) {
	if !c.open {
		return
	}
	c.open = false
	c.score = min(c.score+1, conflictAfter)
	if c.score == conflictAfter && c.rival == (MAC{}) {
		c.rival = by
	}
}

// Rival returns the second machine, or the zero MAC.
func (c *Conflict) Rival() MAC { return c.rival }
