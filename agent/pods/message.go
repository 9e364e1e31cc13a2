package pods

import (
	"cmp"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/internal/plaintext"
)

// The limits of a container's termination message, as in Kubernetes: when it comes from the message file, and when from the
// log.
const (
	maxMessage  = 4096
	maxLogBytes = 2048
	maxLogLines = 80
)

// logTail is how many bytes at the end of a log are read for a termination message, including the lines' timestamps.
const logTail = 16 << 10

// terminationMessage returns the message of an attempt that has ended. A message from the container's file stays as it is,
// because programs parse it. Otherwise the node's cause comes first, and then the end of the log if the policy says so.
func (p *podState) terminationMessage(name string, f *status.Container, s protocol.ContainerStatus) string {
	if text := readMessage(p.messageFile(s.ID)); text != "" {
		return text
	}
	pod, _ := p.desired()
	c := findContainer(pod, name)
	tail := ""
	if c != nil && c.TerminationMessagePolicy == corev1.TerminationMessageFallbackToLogsOnError && s.ExitCode != 0 {
		tail = readLogTail(p.logFiles().File(name, f.Attempt))
	}
	return joinMessages(f.StopCause, cmp.Or(tail, s.Error))
}

// readLogTail reads what a container wrote last, from its log in the CRI format. It returns an empty string if the log
// cannot be read.
func readLogTail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	whole := true
	// If Stat fails, the log is read from its beginning.
	if info, err := f.Stat(); err == nil && info.Size() > logTail {
		whole = false
		if _, err := f.Seek(-logTail, io.SeekEnd); err != nil {
			return ""
		}
	}
	data, err := io.ReadAll(io.LimitReader(f, logTail))
	if err != nil {
		return ""
	}
	text := string(data)
	if !whole { // the first line is cut off
		_, text, _ = strings.Cut(text, "\n")
	}
	var output strings.Builder
	for line := range strings.Lines(text) {
		fields := strings.SplitN(line, " ", 4) // time, stream, tag, text
		if len(fields) < 4 {
			continue
		}
		if fields[2] == "P" { // a partial line, which the next record continues
			fields[3] = strings.TrimSuffix(fields[3], "\n")
		}
		output.WriteString(fields[3])
	}
	// The log does not tell whether the last line ended with a newline.
	return lastLines(strings.TrimSuffix(output.String(), "\n"))
}

// lastLines keeps the end of a text within the bounds.
func lastLines(text string) string {
	text = plaintext.Tail(text, maxLogBytes)
	for count := strings.Count(text, "\n"); count >= maxLogLines; count-- {
		_, text, _ = strings.Cut(text, "\n")
	}
	return text
}

// readMessage reads a container's termination message from its file. If the file cannot be read, the message is empty.
func readMessage(path string) string {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxMessage))
	if err != nil {
		return ""
	}
	// Truncate also drops invalid UTF-8. The API would alter it, and the agent would then rewrite the status forever.
	return plaintext.Truncate(string(text), maxMessage)
}
