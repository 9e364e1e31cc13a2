package podlogs

import (
	"iter"
	"slices"
	"sort"
)

// DumpPath answers a Read with the whole logs of its Sources, as Entries, the oldest first. It ignores the Limit, the Search and
// the cursors.
const DumpPath = Prefix + "dump"

// Entry is one value in the answer from DumpPath. It is a line, unless Error or End is set.
type Entry struct {
	Line
	// Error says why lines of the pod in Line.Source are missing.
	Error string `json:"error,omitempty"`
	// End is set in the last entry. An answer without it has broken off.
	End bool `json:"end,omitempty"`
}

// Merge merges several logs by time. Each function returns the next entry of one log, or false at its end. Merge keeps the
// order within each log, and it keeps the pieces of a long line together. It holds one entry of each log at a time.
func Merge(logs []func() (Entry, bool)) iter.Seq[Entry] {
	type head struct {
		Entry
		next func() (Entry, bool)
	}
	return func(yield func(Entry) bool) {
		var heads []head // the newest first
		advance := func(next func() (Entry, bool), continuesLine bool) {
			entry, ok := next()
			if !ok {
				return
			}
			at := len(heads)
			if !continuesLine {
				at = sort.Search(len(heads), func(i int) bool { return !heads[i].Time.After(entry.Time) })
			}
			heads = slices.Insert(heads, at, head{entry, next})
		}
		for _, next := range logs {
			advance(next, false)
		}
		for len(heads) > 0 {
			oldest := heads[len(heads)-1]
			heads = heads[:len(heads)-1]
			if !yield(oldest.Entry) {
				return
			}
			advance(oldest.next, oldest.Partial)
		}
	}
}
