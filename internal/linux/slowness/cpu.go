package slowness

import (
	"context"
	"time"

	"github.com/holt-project/holt/internal/sleep"
)

const (
	wakeInterval = 500 * time.Millisecond
	// slowWake is the mean delay of a starved process. A quiet machine wakes a process within a millisecond.
	slowWake = 10 * time.Millisecond
	// minWakes is the fewest samples that a mean is taken over, so that one outlier cannot cause a verdict.
	minWakes = 2 * int(outlier/slowWake)
)

// CPU measures how late this process wakes from a sleep. That shows every cause at once: other processes, a cgroup's
// quota, swapping, and time that the hypervisor steals. The zero value is ready for Run.
type CPU struct{ delays Waits }

// Run measures until ctx is done.
func (c *CPU) Run(ctx context.Context) {
	for {
		wait := sleep.ToBeat(wakeInterval)
		due := time.Now().Add(wait)
		if !sleep.For(ctx, wait) {
			return
		}
		c.delays.Note(time.Since(due))
	}
}

// Delays summarizes the recent delays.
func (c *CPU) Delays() Summary { return c.delays.Summary() }

// CPUVerdict judges the delays that a CPU has measured.
func CPUVerdict(delays Summary) string {
	if delays.Mean*time.Duration(delays.Count) <= slowWake*time.Duration(max(delays.Count, minWakes)) {
		return ""
	}
	return "slow CPU: the process waits " + delays.String() + " for CPU time; " + CPUAdvice
}

// CPUAdvice is what helps a starved process.
const CPUAdvice = "reduce the machine's load, remove Holt's CPU limit, or use a machine with dedicated cores"
