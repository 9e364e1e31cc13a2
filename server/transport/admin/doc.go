// Package admin has what the handlers of Holt's own routes share. They use it to write responses and errors in the API's
// format (response.go), to take a seat (seat.go), and to end the stream of a deleted account (account.go).
//
// Any goroutine may call the functions.
package admin
