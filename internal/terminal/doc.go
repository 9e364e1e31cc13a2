// Package terminal tells commands whether a person is at their input and output, on Linux, macOS and Windows.
// It also makes foreign text safe to print.
//
// Any goroutine may call its functions.
package terminal
