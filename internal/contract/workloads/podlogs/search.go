package podlogs

import (
	"bytes"
	"regexp"
	"time"
)

// MaxSearchBytes bounds the text of a Search.
const MaxSearchBytes = 256

// Search makes a Read return only the lines that contain a text.
type Search struct {
	Text string `json:"text"`
	// Timeout is how long the node may search. After that, it returns what it has found, and sets Summary.TimedOut.
	Timeout time.Duration `json:"timeout"`
}

// escapeSequences matches colors and the other sequences that the console does not show.
var escapeSequences = regexp.MustCompile("\x1b\\[[0-?]*[ -/]*[@-~]")

// Matcher finds a text in lines. It ignores case and colors, and no character of the text has a special meaning.
type Matcher struct{ lower []byte }

// NewMatcher returns a Matcher for the text.
func NewMatcher(text string) *Matcher { return &Matcher{bytes.ToLower([]byte(text))} }

// Match reports whether the line contains the text.
func (m *Matcher) Match(line []byte) bool {
	if bytes.IndexByte(line, '\x1b') >= 0 {
		line = escapeSequences.ReplaceAll(line, nil)
	}
	return bytes.Contains(bytes.ToLower(line), m.lower)
}
