package podlogs

import (
	"slices"
	"time"
)

// FindPath answers a Find with Pods. ReadPath answers a Read with one Progress for each Source, a Summary, and the Lines.
const (
	Prefix   = "/podlogs/"
	FindPath = Prefix + "find"
	ReadPath = Prefix + "read"
)

// MaxFound bounds the pods in the answer to a Find. MaxLines and MaxBytes bound a Limit.
const (
	MaxFound = 4096
	MaxLines = 20_000
	MaxBytes = 8 << 20
)

// Find asks which pods of a namespace have logs on the node.
type Find struct {
	Namespace string `json:"namespace"`
	// A pod matches if it has the Name, or if its owner's name begins with one of the Owners.
	Name   string   `json:"name,omitempty"`
	Owners []string `json:"owners,omitempty"`
	// Since leaves out the pods that were removed earlier.
	Since time.Time `json:"since,omitzero"`
}

// Read asks for the newest lines of some pods, merged by time.
type Read struct {
	Sources   []Source  `json:"sources"`
	Container string    `json:"container,omitempty"`
	Until     time.Time `json:"until,omitzero"`
	Limit     Limit     `json:"limit"`
	// NotBefore is the creation of the namespace. A deleted pod that is older has no lines, even for a reader who knows its UID.
	NotBefore time.Time `json:"notBefore,omitzero"`
	// Search, unless nil, selects the lines that contain a text.
	Search *Search `json:"search,omitempty"`
}

// Source is one pod of a Read.
type Source struct {
	ID
	Since time.Time `json:"since,omitzero"`
	// After has the cursors of the last Progress.
	After map[string]Cursor `json:"after,omitempty"`
}

// Cursor names the last record that was read, by its time and checksum. So it outlives rotation, restarts and deletion.
type Cursor struct {
	Time time.Time `json:"time"`
	Sum  uint32    `json:"sum,omitempty"`
}

// Progress says how far a pod was read.
type Progress struct {
	// Cursors are by container.
	Cursors map[string]Cursor `json:"cursors,omitempty"`
	// Live says that the node has not removed the pod yet.
	Live  bool   `json:"live,omitempty"`
	Error string `json:"error,omitempty"`
}

// Summary precedes the lines.
type Summary struct {
	// Cut says that older lines are left out, because of the Limit or because the log no longer has them.
	Cut bool `json:"cut,omitempty"`
	// Searched says that the node has applied the Search. Only servers of v0.4.0 read it, and they report a node that omits it.
	Searched bool `json:"searched,omitempty"`
	// TimedOut says that the node has not searched everything.
	TimedOut bool `json:"timedOut,omitempty"`
}

// Line is one record of a log.
type Line struct {
	Time time.Time `json:"time"`
	// Source is an index of Read.Sources.
	Source    int    `json:"source,omitempty"`
	Container string `json:"container"`
	// Text is valid UTF-8. Partial says that the next record continues it.
	Text    string `json:"text"`
	Partial bool   `json:"partial,omitempty"`
}

// Size estimates the line's memory.
func (l Line) Size() int { return 80 + len(l.Container) + len(l.Text) }

// Limit bounds the number of lines, and the sum of their sizes.
type Limit struct {
	Lines int `json:"lines"`
	Bytes int `json:"bytes"`
}

// Take subtracts a line from the limit, and reports whether the line fits.
func (l *Limit) Take(line Line) bool {
	l.Lines--
	l.Bytes -= line.Size()
	return l.Lines >= 0 && l.Bytes >= 0
}

// Answer is the whole answer to a Read.
type Answer struct {
	Progress []Progress
	Summary
	Lines []Line
}

// Trim sorts the lines by time, and drops the oldest lines beyond the limit.
func (a *Answer) Trim(limit Limit) {
	slices.SortStableFunc(a.Lines, func(x, y Line) int { return x.Time.Compare(y.Time) })
	for i, line := range slices.Backward(a.Lines) {
		if !limit.Take(line) {
			a.Lines = slices.Delete(a.Lines, 0, i+1)
			a.Cut = true
			return
		}
	}
}
