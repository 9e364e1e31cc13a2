package drbd

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// Question is the kernel's name for a reason to run the handler.
type Question string

const (
	// FencePeer asks whether a primary may write without its peer. A frozen primary asks once.
	FencePeer Question = "fence-peer"
	// BeforeResyncTarget asks whether the peer may overwrite this disk. The peer's writes wait for the answer.
	BeforeResyncTarget Question = "before-resync-target"
	// SplitBrain says that both disks have writes of their own. The answer has no effect.
	SplitBrain Question = "split-brain"
)

// Call is a handler that waits.
type Call struct {
	Minor    int
	Question Question
	// Answer ends the handler. It must be called once.
	Answer func(yes bool)
}

// script gets the question and a name that ends in the minor number. It shows its pipe only when it has opened it.
// It waits for an absent agent only with fence-peer, and says no whenever it fails.
const script = `#!/bin/sh
# Holt's agent writes this file. DRBD runs it, and the agent answers through a pipe.
case $1 in
fence-peer) await() { read -r code; } ;;
before-resync-target | split-brain) await() { code=$(timeout 10 head -n 1); } ;;
*) exit 0 ;;
esac
cd '%s' && mkfifo -m 600 ".$$" || exit 1
exec 3<>".$$"
mv ".$$" "$1.${2##*-}.$$"
await <&3
rm -f "$1.${2##*-}.$$"
exit "${code:-1}"
`

func (e *Engine) writeHandler() error {
	if err := errors.Join(os.MkdirAll(e.CallDir, 0o700), os.MkdirAll(filepath.Dir(e.Handler), 0o700)); err != nil {
		return err
	}
	text := fmt.Sprintf(script, strings.ReplaceAll(e.CallDir, `'`, `'\''`))
	if old, _ := os.ReadFile(e.Handler); string(old) != text { // a full disk must not keep the volumes down
		err := datadir.Replace(e.Handler, func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return errors.Join(err, w.(*os.File).Chmod(0o700))
		})
		if err != nil {
			return err
		}
	}
	// The kernel takes a handler that it cannot start for a yes to a resync.
	if err := diskimage.Run(e.Handler, "probe"); err != nil {
		return fmt.Errorf("%w; DRBD needs a data folder that is not mounted with noexec", err)
	}
	return nil
}

// Calls returns the handlers that have begun to wait since the last call.
func (e *Engine) Calls() (calls []Call, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	entries, err := os.ReadDir(e.CallDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		path := filepath.Join(e.CallDir, entry.Name())
		parts := strings.Split(entry.Name(), ".")
		if len(parts) != 3 || e.waiting[path] {
			continue
		}
		pipe, err := os.OpenFile(path, os.O_WRONLY|unix.O_NONBLOCK, 0)
		if errors.Is(err, unix.ENXIO) { // the handler was killed
			_ = os.Remove(path)
		}
		if err != nil {
			continue
		}
		if e.waiting == nil {
			e.waiting = map[string]bool{}
		}
		e.waiting[path] = true
		minor, _ := strconv.Atoi(parts[1])
		question := Question(parts[0])
		calls = append(calls, Call{minor, question, func(yes bool) { e.answer(pipe, question, yes) }})
	}
	return calls, err
}

func (e *Engine) answer(pipe *os.File, question Question, yes bool) {
	code := 1
	if yes && question == FencePeer {
		code = 5 // "the peer is unreachable": unlike 4, it counts only for a disk that is UpToDate
	} else if yes {
		code = 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	_, _ = fmt.Fprintln(pipe, code) // the handler may have ended
	_ = pipe.Close()
	_ = os.Remove(pipe.Name())
	delete(e.waiting, pipe.Name())
}
