package backup

import (
	"slices"
	"time"
)

// surplus returns the scheduled files to remove so that only keep of them remain. names must be sorted by age. It returns
// none of the pinned names.
//
// The oldest files go first, with one exception. The backups that follow rotations or calls of SaveNow are close together,
// and would displace days of history. So a file goes first if removing it leaves no gap of more than one interval.
func surplus(names []string, keep int, interval time.Duration, pinned []string) (removed []string) {
	left := slices.Clone(names)
	for len(left) > keep {
		at := nextToRemove(left, interval, pinned)
		if at < 0 {
			break
		}
		removed = append(removed, left[at])
		left = slices.Delete(left, at, at+1)
	}
	return removed
}

// nextToRemove returns the index of the file that is needed least, or -1 if all files are pinned.
func nextToRemove(names []string, interval time.Duration, pinned []string) int {
	oldest := slices.IndexFunc(names, func(name string) bool { return !slices.Contains(pinned, name) })
	if oldest < 0 || names[oldest] >= firstFutureName() {
		return oldest
	}
	maxGap := interval + interval/100 // two regular backups are an interval apart, plus the time that it takes to write one
	for i := oldest + 1; i < len(names)-1; i++ {
		previous, _ := timeOf(names[i-1])
		next, _ := timeOf(names[i+1])
		if next.Sub(previous) <= maxGap && !slices.Contains(pinned, names[i]) {
			return i
		}
	}
	return oldest
}
