// Package terminal tells commands whether a person is at their input and output, on Linux, macOS and Windows.
//
// Any goroutine may call its functions.
package terminal
