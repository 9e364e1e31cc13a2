package logstore

import (
	"bytes"
	"slices"

	"github.com/holt-project/holt/agent/shim/crilog"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
)

// overlap is how far a search looks into the next piece of a long line. It leaves room for colors within the text.
const overlap = 4 * podlogs.MaxSearchBytes

// search finds a text in one container's records, which it must be given the newest first.
type search struct {
	*podlogs.Matcher
	// following has the start of the record that was visited last, for stdout and for stderr.
	following [2][]byte
}

// find returns the text to show if the record matches. If the match continues in the next piece of a long line, the text
// includes the start of that piece.
func (s *search) find(record crilog.Record) (text []byte, ok bool) {
	following := &s.following[0]
	if bytes.Equal(record.Stream, []byte(crilog.Stderr)) {
		following = &s.following[1]
	}
	text = record.Text
	ok = s.Match(text)
	if !ok && !record.Full && !s.Match(*following) {
		text = slices.Concat(text, *following)
		ok = s.Match(text)
	}
	*following = append((*following)[:0], record.Text[:min(len(record.Text), overlap)]...)
	return text, ok
}
