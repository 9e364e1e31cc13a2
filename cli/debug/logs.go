package debug

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/cli/machine"
)

// maxLog is how much of a log's end is read.
const maxLog = 2 << 20

// allowedKeys are the log keys whose values are names, addresses or numbers. All other values are free text.
var allowedKeys = []string{"time", "level", "pod", "container", "namespace", "node", "server", "leader", "role", "service", "controller",
	"name", "resource", "kind", "uid", "image", "address", "port", "subnet", "pods", "term", "revision", "took", "bytes", "pid", "signal"}

// addLogs adds the logs that it can find. b.add lists each failure in missing.txt.
func addLogs(ctx context.Context, b *bundle, o Options) {
	found := false
	add := func(name string, read func(context.Context) (string, error)) {
		found = true
		b.add(ctx, "logs/"+name+".log", func(ctx context.Context, w io.Writer) error {
			// Keep whatever was read before a failure. b.add reports that error, and also notices a failed write to w.
			log, err := read(ctx)
			for line := range strings.Lines(log) {
				fmt.Fprintln(w, logLine(b.filter, strings.TrimSpace(line)))
			}
			return err
		})
	}
	for i, file := range o.Logs {
		add(fmt.Sprint("file-", i+1), func(context.Context) (string, error) { return tail(file) })
	}
	var last os.FileInfo // a server shares its output with its agent
	for _, r := range o.Machine.Roles() {
		// A role is skipped if it is not running, or if its output is not a file that this process can see.
		file := fmt.Sprintf("/proc/%d/fd/2", r.PID)
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() && !os.SameFile(info, last) {
			last = info
			add(r.Name, func(context.Context) (string, error) { return tail(file) })
		}
	}
	// A journal directory that cannot be examined counts as missing.
	if o.Machine.Main && machine.Exists("/run/systemd/journal") {
		add("journal", journal)
	}
	if !found {
		b.miss("logs", errors.New("there is no journal and no log file: pass a file with --log"))
	}
}

// tail returns the last whole lines of a file.
func tail(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if !info.Mode().IsRegular() {
		return "", errors.New("the log is not a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	// After a read error, return the partial log along with the error.
	data, err := io.ReadAll(io.NewSectionReader(f, max(0, info.Size()-maxLog), maxLog))
	log := string(data)
	if info.Size() > maxLog {
		_, log, _ = strings.Cut(log, "\n")
	}
	return log, err
}

// journal reads backwards, so that the limit cuts off the oldest lines.
func journal(ctx context.Context) (string, error) {
	out := &limitedBuffer{limit: maxLog}
	cmd := exec.CommandContext(ctx, "journalctl", "--unit=holt@server", "--unit=holt@agent", "--reverse", "--output=cat", "--no-pager")
	cmd.Stdout = out
	// Reaching the limit makes the command fail, which is expected. Other errors are returned with the partial log.
	err := cmd.Run()
	if out.full {
		err = nil
	}
	lines := strings.Split(string(out.data), "\n")
	slices.Reverse(lines)
	return strings.Join(lines[1:], "\n"), err // without the unfinished line
}

// logLine filters a line of slog's text format by its keys, and any other line as free text.
func logLine(f *filter, line string) string {
	if !strings.HasPrefix(line, "time=") {
		return f.text(line)
	}
	var pairs []string
	for line != "" {
		key, rest, ok := strings.Cut(line, "=")
		value, next, _ := strings.Cut(rest, " ")
		if strings.HasPrefix(rest, `"`) {
			// If the quoting is broken, ok becomes false and the rest of the line is omitted.
			quoted, err := strconv.QuotedPrefix(rest)
			value, _ = strconv.Unquote(quoted)
			next = strings.TrimPrefix(rest[len(quoted):], " ")
			ok = err == nil
		}
		if !ok || strings.ContainsAny(key, `" `) { // the rest may be the inside of a value
			pairs = append(pairs, omitted)
			break
		}
		if slices.Contains(allowedKeys, key) {
			value = f.value(value)
		} else {
			key = f.word(key)
			value = f.text(value)
		}
		if strings.Contains(value, " ") {
			value = strconv.Quote(value)
		}
		pairs = append(pairs, key+"="+value)
		line = next
	}
	return strings.Join(pairs, " ")
}
