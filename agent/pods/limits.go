package pods

import (
	"math"
	"os"
	"strconv"
	"strings"
)

// lowestOOMScore finds the lowest oom_score_adj that this process may set. An agent that itself runs in a container cannot
// go below its own score, and pods that ask for less must not fail because of that. It tests this by lowering its score by
// one and restoring it. If either write fails, it returns its own score. If the score cannot be read, it assumes that there
// is no limit.
func lowestOOMScore() int {
	const (
		file  = "/proc/self/oom_score_adj"
		least = -1000
	)
	text, err := os.ReadFile(file)
	if err != nil {
		return least
	}
	own, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || own <= least {
		return least
	}
	if os.WriteFile(file, []byte(strconv.Itoa(own-1)), 0) != nil {
		return own
	}
	if os.WriteFile(file, text, 0) != nil {
		return own
	}
	return least
}

// ownCapabilities returns the mask of the capabilities that this process can pass on. If that is unknown, all bits are set.
// A line that does not parse clears no bits.
func ownCapabilities() uint64 {
	text, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return math.MaxUint64
	}
	mask := uint64(math.MaxUint64)
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(line, ":")
		if name != "CapPrm" && name != "CapBnd" {
			continue
		}
		if bits, err := strconv.ParseUint(strings.TrimSpace(value), 16, 64); err == nil {
			mask &= bits
		}
	}
	return mask
}
