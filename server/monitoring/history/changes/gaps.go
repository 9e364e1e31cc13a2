package changes

import (
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
)

const maxGaps = 200

// The reasons for gaps. They are stored in progressFile and compared after a restart, so their text must not change.
const (
	reasonAbsent   = "this server was stopped or cut off"
	reasonCrash    = "this server stopped without saving its history"
	reasonReplaced = "the state was restored, or this server fell behind"
	reasonBehind   = "this server fell behind"
	reasonStorm    = "the changes came faster than the history records them"
	reasonEvicted  = "the history was full, and this part was its largest"
	reasonDisk     = "the disk was full or failed"
	reasonDamage   = "a file of the history was damaged"
	reasonMany     = "the history had too many gaps to list"
)

// gap is a stored Gap. The zero stream stands for all streams.
type gap struct {
	stream
	From   time.Time `json:"from"`
	Until  time.Time `json:"until"`
	Reason string    `json:"reason"`
}

// withGap adds g, or extends a gap that g continues. If the list is full, it first merges two gaps.
func withGap(gaps []gap, g gap) []gap {
	for i, old := range slices.Backward(gaps) {
		continues := g.Reason == reasonEvicted || g.From.Sub(old.Until) <= flushInterval
		if old.stream == g.stream && old.Reason == g.Reason && continues {
			gaps[i].From = earlier(old.From, g.From)
			gaps[i].Until = later(old.Until, g.Until)
			return gaps
		}
	}
	if len(gaps) >= maxGaps {
		gaps = withOneGapFewer(gaps)
	}
	return append(gaps, g)
}

// withOneGapFewer merges the two oldest gaps of the stream that has the most for one reason, so that a busy namespace does
// not cause gaps for the others. If no two gaps are alike, the two oldest become one gap of all streams.
func withOneGapFewer(gaps []gap) []gap {
	alike := map[gap][]int{}
	for i, g := range gaps {
		kind := gap{stream: g.stream, Reason: g.Reason}
		alike[kind] = append(alike[kind], i)
	}
	merged := largest(alike, func(indexes []int) int { return len(indexes) })
	indexes := alike[merged]
	if len(indexes) < 2 {
		merged = gap{Reason: reasonMany}
		indexes = []int{0, 1}
	}
	first := indexes[0]
	second := indexes[1]
	merged.From = earlier(gaps[first].From, gaps[second].From)
	merged.Until = later(gaps[first].Until, gaps[second].Until)
	gaps[first] = merged
	return slices.Delete(gaps, second, second+1)
}

// gapOf returns the gap that losing these lines leaves.
func gapOf(s stream, lines []string, reason string) gap {
	var lost segment
	for _, line := range lines {
		lost.index(line)
	}
	return gap{s, lost.oldest, lost.newest, reason}
}

func (g gap) shown(begins time.Time) holtapi.HistoryGap {
	types := slices.DeleteFunc(slices.Clone(allTypes), func(t holtapi.ChangeType) bool { return !g.Class.has(t) })
	return holtapi.HistoryGap{From: later(g.From, begins).UTC(), Until: g.Until.UTC(), Namespace: g.Namespace, Types: types, Reason: g.Reason}
}

func (g gap) within(other gap) bool {
	return g.stream == other.stream && !g.From.Before(other.From) && !g.Until.After(other.Until)
}
