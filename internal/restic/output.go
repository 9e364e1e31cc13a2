package restic

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"

	"github.com/holt-project/holt/internal/plaintext"
)

const (
	// maxLine bounds a line of restic's output, in bytes. The rest of a longer line is dropped.
	maxLine = 64 << 10
	// maxMessage bounds each of restic's messages that an error quotes, in bytes.
	maxMessage = 300
)

// The exit codes of restic that have a meaning of their own.
const (
	ExitFailed        = 1
	ExitIncomplete    = 3
	ExitNoRepository  = 10
	ExitLocked        = 11
	ExitWrongPassword = 12
)

// ExitError means that restic has run and failed.
type ExitError struct {
	// Code is -1 if restic was killed.
	Code    int
	message string
}

func (e *ExitError) Error() string { return e.message }

// Summary has the fields of restic's last message that Holt uses.
type Summary struct {
	// Snapshot and Bytes are the result of a backup.
	Snapshot string `json:"snapshot_id"`
	Bytes    int64  `json:"total_bytes_processed"`
}

// message is one line of restic's output with --json.
type message struct {
	Type string `json:"message_type"`
	Summary
	counters
	Message string `json:"message"`
	Error   struct {
		Message string `json:"message"`
	} `json:"error"`
}

// counters are the progress in a status message.
type counters struct {
	BytesDone     int64 `json:"bytes_done"`
	BytesRestored int64 `json:"bytes_restored"`
	BytesSkipped  int64 `json:"bytes_skipped"`
	FilesDone     int64 `json:"files_done"`
	FilesRestored int64 `json:"files_restored"`
	FilesSkipped  int64 `json:"files_skipped"`
	FilesDeleted  int64 `json:"files_deleted"`
}

// output collects what restic prints. The two handlers may run concurrently, because they share no field.
type output struct {
	progress func(done int64)
	// advanced is called when a status differs from the last one. It may be nil.
	advanced func()
	last     counters
	summary  Summary
	// firstError is usually the cause of a failure, and lastError is the reason that restic gives for exiting.
	firstError, lastError string
}

func (o *output) handleStdout(line []byte) {
	var m message
	if err := json.Unmarshal(line, &m); err != nil {
		return // some commands print plain text even with --json
	}
	if m.Type == "status" && m.counters != o.last && o.advanced != nil {
		o.last = m.counters
		o.advanced()
	}
	switch {
	case m.Type == "summary":
		o.summary = m.Summary
	case m.Type == "status" && o.progress != nil:
		o.progress(m.BytesDone + m.BytesRestored + m.BytesSkipped)
	}
}

func (o *output) handleStderr(line []byte) {
	text := string(line)
	var m message
	if err := json.Unmarshal(line, &m); err == nil {
		text = m.Message + m.Error.Message
	}
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n") // the rest is a stack trace, or advice for restic's own users
	text = plaintext.Clip(strings.TrimPrefix(text, "Fatal: "), maxMessage, "...")
	if text == "" {
		return
	}
	if o.firstError == "" {
		o.firstError = text
	}
	o.lastError = text
}

func (o *output) exitError(command string, exit *exec.ExitError) *ExitError {
	reason := o.lastError
	switch {
	case !exit.Exited():
		reason = fmt.Sprintf("it was stopped (%v); check whether the machine has run out of memory", exit)
	case reason == "":
		reason = exit.Error()
	case o.firstError != o.lastError:
		reason += " (" + o.firstError + ")"
	}
	return &ExitError{Code: exit.ExitCode(), message: "restic " + command + " failed: " + reason}
}

// lineWriter calls handle for each complete line that is written to it.
type lineWriter struct {
	handle  func(line []byte)
	pending []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		room := maxLine - len(w.pending)
		w.pending = append(w.pending, part[:min(len(part), room)]...)
		if bytes.HasSuffix(part, []byte("\n")) {
			w.handle(w.pending)
			w.pending = w.pending[:0]
		}
	}
	return len(p), nil
}
