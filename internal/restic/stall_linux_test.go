package restic

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

func TestOnlyAProcessThatNeitherWorksNorWaitsHasStalled(t *testing.T) {
	for name, c := range map[string]struct {
		args    []string
		pending int64
		input   string
		stalls  bool
	}{
		"idle":                  {args: []string{"sleep", "60"}, input: "unread", stalls: true},
		"reading":               {args: []string{"cat", "/dev/zero"}, input: "unread"},
		"waiting for a request": {args: []string{"sleep", "60"}, input: "unread", pending: 1},
		"waiting for its input": {args: []string{"sleep", "60"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stdin, input, err := os.Pipe()
			testkit.Must(t, err)
			defer stdin.Close()
			defer input.Close()
			_, err = input.WriteString(c.input)
			testkit.Must(t, err)
			limit := 1200 * time.Millisecond
			if c.stalls {
				limit = time.Minute
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			cmd := exec.CommandContext(ctx, c.args[0], c.args[1:]...)
			testkit.Must(t, cmd.Start())
			defer cmd.Wait()
			defer cancel()
			w := &watchdog{stdin: stdin}
			w.pid.Store(int64(cmd.Process.Pid))
			w.pending.Store(c.pending)
			if err := w.wait(ctx, 800*time.Millisecond); (err != nil) != c.stalls {
				t.Errorf("got %v", err)
			}
		})
	}
}
