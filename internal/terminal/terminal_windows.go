package terminal

import (
	"os"

	"golang.org/x/sys/windows"
)

// obeysEscapes turns the sequences on, because a console prints them as text by default.
func obeysEscapes(f *os.File) bool {
	console := windows.Handle(f.Fd())
	var mode uint32
	return windows.GetConsoleMode(console, &mode) == nil &&
		windows.SetConsoleMode(console, mode|windows.ENABLE_PROCESSED_OUTPUT|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}

// AllowBackground does nothing, because Windows stops no job that reads from the terminal.
func AllowBackground() {}
