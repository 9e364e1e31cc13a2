// Package plaintext cleans and shortens text that comes from outside, such as the error of a registry or the output of a
// program, before it goes into a status, an Event or a log.
//
// The functions that shorten text never exceed their limit and always return valid UTF-8, because the API would alter
// anything else. For text that goes straight to a terminal, use terminal.Plain. Any goroutine may call these functions.
package plaintext
