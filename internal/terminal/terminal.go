package terminal

import (
	"io"
	"os"

	"golang.org/x/term"
)

// Interactive reports whether the standard input is a terminal.
func Interactive() bool { return term.IsTerminal(int(os.Stdin.Fd())) }

// CanRedraw reports whether w is a terminal that obeys escape sequences. Write them to Unfiltered(w).
func CanRedraw(w io.Writer) bool {
	f, ok := Unfiltered(w).(*os.File)
	return ok && obeysEscapes(f)
}
