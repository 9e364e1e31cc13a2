package slowness

import "time"

const (
	// slowWrite is the mean time of a write to a slow log. A write has two syncs, and takes a few milliseconds on an SSD.
	slowWrite = 50 * time.Millisecond
	// minWrites is the fewest writes that a mean is taken over, so that one outlier cannot cause a verdict.
	minWrites = 2 * int(outlier/slowWrite)
	// wakesPerWrite is how often a write waits for the CPU: once after each system call that blocks.
	wakesPerWrite = 4
)

// SyncAdvice is what helps a server with a slow disk.
const SyncAdvice = "put the server's --data-dir on a local SSD"

// SyncVerdict judges the writes to a server's log. It does not blame the disk for the delays of the CPU.
func SyncVerdict(writes, delays Summary) string {
	diskTime := writes.Mean - wakesPerWrite*delays.Mean
	if diskTime*time.Duration(writes.Count) <= slowWrite*time.Duration(max(writes.Count, minWrites)) {
		return ""
	}
	return "slow fsync: a write to the log takes " + writes.String() + "; " + SyncAdvice
}
