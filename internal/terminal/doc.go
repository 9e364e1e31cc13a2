// Package terminal tells commands whether their input and output are a terminal, on Linux, macOS and Windows.
// It also makes text from a cluster safe to print: every command writes through a Filter, which removes control characters.
// JSON goes through WriteJSON, which escapes them instead.
//
// Any goroutine may call its functions.
package terminal
