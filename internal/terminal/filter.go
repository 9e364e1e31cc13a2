package terminal

import (
	"io"
	"strings"
	"sync"
	"unicode/utf8"
)

// filter is the writer that Filter returns.
type filter struct {
	out io.Writer

	mu sync.Mutex
	// partial holds the first bytes of a character that was split between two writes. It is guarded by mu.
	partial string
}

// Filter returns a writer that applies Plain to each line before it passes the line on to out. It does not wait for the
// end of a line, so a prompt appears at once.
func Filter(out io.Writer) io.Writer { return &filter{out: Unfiltered(out)} }

// Unfiltered returns the writer behind a Filter, or w itself if w is not a Filter. Use it for output that must arrive
// unchanged, such as JSON and archives, and for Holt's own escape sequences.
func Unfiltered(w io.Writer) io.Writer {
	if f, ok := w.(*filter); ok {
		return f.out
	}
	return w
}

func (f *filter) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	text, partial := cutPartialRune(f.partial + string(p))
	f.partial = partial
	lines := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
	for i, line := range lines {
		lines[i] = Plain(line)
	}
	if _, err := io.WriteString(f.out, strings.Join(lines, "\n")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// cutPartialRune splits off an incomplete UTF-8 sequence at the end of text.
func cutPartialRune(text string) (complete, partial string) {
	for start := max(0, len(text)-utf8.UTFMax+1); start < len(text); start++ {
		if !utf8.FullRuneInString(text[start:]) {
			return text[:start], text[start:]
		}
	}
	return text, ""
}
