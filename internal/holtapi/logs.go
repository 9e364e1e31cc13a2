package holtapi

import "time"

// PathLogs answers a GET with a stream of LogBatches. Its parameters are app, container, node, since, until, tail and follow.
//
// It also takes these parameters:
//   - search returns only the lines that contain this text, from the whole logs.
//   - all=true returns the whole logs, without a limit on the lines.
//   - namespace and selector select the existing pods by label, in place of app.
const PathLogs = "/holt/v1/history/logs"

// TextNamespace is part of every 404 response from PathLogs. The command of v0.4.0 takes such a response without this word to
// mean that the server lacks the route.
const TextNamespace = "namespace"

// DefaultTail is the length of the backlog without the parameter tail.
const DefaultTail = 1000

// LogBatch is one message.
type LogBatch struct {
	Lines []LogLine `json:"lines,omitempty"`
	Notes []string  `json:"notes,omitempty"`
	// Several says that the stream has lines of more than one container.
	Several bool `json:"several,omitempty"`
	// Last marks the end of a stream. With Failed, the last note says why the stream ends.
	Last   bool `json:"last,omitempty"`
	Failed bool `json:"failed,omitempty"`
	// Incomplete is set in the last message of a search or of the whole logs, if the stream's notes say what was left out.
	Incomplete bool `json:"incomplete,omitempty"`
}

// LogLine is a line of a container's output, or a piece of 16 KiB.
type LogLine struct {
	Time      time.Time `json:"time"`
	Pod       string    `json:"pod"`
	Container string    `json:"container"`
	Text      string    `json:"text"`
	Deleted   bool      `json:"deleted,omitempty"`
	// Partial says that the container's next LogLine continues the text.
	Partial bool `json:"partial,omitempty"`
}
