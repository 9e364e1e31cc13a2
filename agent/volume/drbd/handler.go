package drbd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/shellword"
)

// Question is the kernel's name for a reason to run the handler.
type Question string

const (
	// FencePeer asks whether a primary may write without its peer. A frozen primary asks once.
	FencePeer Question = "fence-peer"
	// BeforeResyncTarget asks whether the peer may overwrite this disk. The peer's writes wait for the answer.
	BeforeResyncTarget Question = "before-resync-target"
	// SplitBrain reports that each disk has writes that the other lacks. The answer has no effect.
	SplitBrain Question = "split-brain"
)

// Call is a question from the kernel whose handler is waiting for the answer.
type Call struct {
	Minor    int
	Question Question
	// Answer makes the handler exit with the answer. It must be called exactly once.
	Answer func(yes bool)
}

// script is the handler. Its arguments are the question and a name that ends in the minor number. It gives its pipe the
// final name only after opening it, so a pipe without a reader means that the handler was killed. For fence-peer it waits
// for the agent indefinitely, and for other questions for 10 s. Any failure counts as a no.
const script = `#!/bin/sh
# Holt's agent writes this file. DRBD runs it, and the agent answers through a pipe.
case $1 in
fence-peer) await() { read -r code; } ;;
before-resync-target | split-brain) await() { code=$(timeout 10 head -n 1); } ;;
*) exit 0 ;;
esac
cd %s && mkfifo -m 600 ".$$" || exit 1
exec 3<>".$$"
mv ".$$" "$1.${2##*-}.$$"
await <&3
rm -f "$1.${2##*-}.$$"
exit "${code:-1}"
`

// writeHandler installs the script, and checks that it can be run.
func (e *Engine) writeHandler() error {
	for _, dir := range []string{e.CallDir, filepath.Dir(e.Handler)} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
	}

	// Write the script only if it has changed, so that a full disk does not keep the volumes from starting. A script that
	// cannot be read counts as changed.
	text := fmt.Sprintf(script, shellword.Quote(e.CallDir))
	if old, _ := os.ReadFile(e.Handler); string(old) != text {
		err := datadir.Write(e.Handler, datadir.Options{}, func(f *os.File) error {
			if _, err := f.WriteString(text); err != nil {
				return err
			}
			return f.Chmod(0o700)
		})
		if err != nil {
			return err
		}
	}

	// If the kernel cannot start the handler, it takes that as permission for a resync.
	if err := diskimage.Run(e.Handler, "probe"); err != nil {
		return fmt.Errorf("%w; DRBD needs a data directory that is not mounted with noexec", err)
	}
	return nil
}

// Calls returns the questions that have arrived since it was last called. It skips a pipe that cannot be opened. If the
// directory can be read only in part, it returns the questions that it found along with the error.
// The caller must answer every returned call, even after an error, because Answer is what closes its pipe.
func (e *Engine) Calls() (calls []Call, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	entries, err := os.ReadDir(e.CallDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		path := filepath.Join(e.CallDir, entry.Name())
		parts := strings.Split(entry.Name(), ".") // QUESTION.MINOR.PID
		if len(parts) != 3 || e.waiting[path] {
			continue
		}
		pipe, err := os.OpenFile(path, os.O_WRONLY|unix.O_NONBLOCK, 0)
		if errors.Is(err, unix.ENXIO) { // the handler was killed; if its pipe cannot be removed, the next call tries again
			_ = os.Remove(path)
		}
		if err != nil {
			continue
		}
		if e.waiting == nil {
			e.waiting = map[string]bool{}
		}
		e.waiting[path] = true
		minor, _ := strconv.Atoi(parts[1]) // always a number, which the handler gets from the kernel
		question := Question(parts[0])
		calls = append(calls, Call{
			Minor:    minor,
			Question: question,
			Answer:   func(yes bool) { e.answer(pipe, question, yes) },
		})
	}
	return calls, err
}

// answer sends a waiting handler its exit code, and removes its pipe. It ignores errors, because a handler that has exited
// needs no answer, and Calls removes a pipe that has no reader.
func (e *Engine) answer(pipe *os.File, question Question, yes bool) {
	code := 1
	if yes && question == FencePeer {
		code = 5 // "the peer is unreachable": unlike 4, DRBD accepts it only for a disk that is UpToDate
	} else if yes {
		code = 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_, _ = fmt.Fprintln(pipe, code) // the handler may have exited
	_ = pipe.Close()
	_ = os.Remove(pipe.Name())
	delete(e.waiting, pipe.Name())
}
