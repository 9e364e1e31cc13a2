package terminal

import (
	"os"

	"golang.org/x/sys/windows"
)

// obeysEscapes reports whether f is a console that interprets escape sequences. It turns them on first, because a console
// prints them as text by default.
func obeysEscapes(f *os.File) bool {
	console := windows.Handle(f.Fd())
	var mode uint32
	if err := windows.GetConsoleMode(console, &mode); err != nil {
		return false
	}
	mode |= windows.ENABLE_PROCESSED_OUTPUT | windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING
	return windows.SetConsoleMode(console, mode) == nil
}

// AllowBackground does nothing, because Windows does not suspend a job that reads from the terminal.
func AllowBackground() {}
