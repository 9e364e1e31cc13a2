//go:build unix

package terminal

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

func obeysEscapes(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// AllowBackground lets the process run as a background job. Without it, the first read from the terminal would
// suspend the job.
func AllowBackground() { signal.Ignore(syscall.SIGTTIN) }
