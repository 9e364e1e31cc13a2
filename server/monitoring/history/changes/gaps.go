package changes

import (
	"slices"
	"time"

	"github.com/holt-project/holt/internal/holtapi/historyapi"
)

const maxGaps = 200

// The reasons for gaps. They are stored in progressFile and compared after a restart, so their text must not change.
const (
	reasonAbsent   = "this server was stopped or cut off"
	reasonCrash    = "this server stopped without saving its history"
	reasonReplaced = "the state was restored, or this server fell behind"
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

// withGap adds g, or extends a gap that g continues. A full list merges its two oldest gaps.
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
		a := gaps[0]
		b := gaps[1]
		gaps = slices.Replace(gaps, 0, 2, gap{From: earlier(a.From, b.From), Until: later(a.Until, b.Until), Reason: reasonMany})
	}
	return append(gaps, g)
}

// gapOf returns the gap that losing these lines leaves.
func gapOf(s stream, lines []string, reason string) gap {
	var lost segment
	for _, line := range lines {
		lost.index(line)
	}
	return gap{s, lost.oldest, lost.newest, reason}
}

func (g gap) shown(begins time.Time) historyapi.Gap {
	types := slices.DeleteFunc(slices.Clone(allTypes), func(t historyapi.Type) bool { return !g.Class.has(t) })
	return historyapi.Gap{From: later(g.From, begins).UTC(), Until: g.Until.UTC(), Namespace: g.Namespace, Types: types, Reason: g.Reason}
}

func (g gap) within(other gap) bool {
	return g.stream == other.stream && !g.From.Before(other.From) && !g.Until.After(other.Until)
}
