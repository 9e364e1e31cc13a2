package backup

import (
	"slices"
	"time"
)

const (
	// nameLayout makes the name of a scheduled file from its time.
	nameLayout = "holt-20060102T150405Z.snapshot"
	// clockStep is how far the clock may be corrected without changing the order of files.
	clockStep = time.Minute
)

func nameAt(t time.Time) string { return t.UTC().Format(nameLayout) }

// timeOf returns when a scheduled file was made. It is false for other names.
func timeOf(name string) (time.Time, bool) {
	t, err := time.Parse(nameLayout, name)
	return t, err == nil
}

func firstFutureName() string { return nameAt(time.Now().Add(clockStep)) }

// sortByAge puts the oldest name first. Files that are dated in the future were written before the clock was set back.
// They count as the oldest, or else retention would delete each new backup.
func sortByAge(names []string) {
	slices.Sort(names)
	future, _ := slices.BinarySearch(names, firstFutureName())
	copy(names, slices.Concat(names[future:], names[:future]))
}
