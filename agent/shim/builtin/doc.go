// Package builtin makes a holt that was built with cgo its own shim. go install cannot build and embed a second program.
//
// Only holt's package main imports it. A process with the name of a shim never returns from this package's init function.
package builtin
