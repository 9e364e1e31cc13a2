package slowness

import (
	"sync"
	"time"
)

// NodeCondition is the type of the condition that a Node has while its agent is starved of CPU time.
const NodeCondition = "SlowCPU"

// clearAfter is how long a machine must be fast before its Node loses the condition.
const clearAfter = 10 * time.Minute

// Condition smooths the verdicts of a CPU, so that a Node is written at most twice in clearAfter. The zero value is
// ready for use.
type Condition struct {
	mu    sync.Mutex
	until time.Time // guarded by mu
}

// Message returns the condition's message, which has no figures and so never changes. It is empty for a fast machine.
func (c *Condition) Message(delays Summary) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if CPUVerdict(delays) != "" {
		c.until = time.Now().Add(clearAfter)
	}
	if time.Now().After(c.until) {
		return ""
	}
	return "slow CPU: the agent had to wait for CPU time within the last 10 minutes; " + CPUAdvice
}
