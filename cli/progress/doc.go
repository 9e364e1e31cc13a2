// Package progress shows how far a transfer is: as a bar on a terminal, and as plain lines otherwise.
//
// Any goroutine may use a Bar.
package progress
