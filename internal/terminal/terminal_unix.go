//go:build unix

package terminal

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

func obeysEscapes(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// AllowBackground keeps a read from the terminal from stopping a job in the background.
func AllowBackground() { signal.Ignore(syscall.SIGTTIN) }
