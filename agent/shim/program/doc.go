// Package program is the command line of holt-shim, for the separate program and for package builtin.
//
// A process calls InitContainer from an init function, which runs on the main thread, and then Main.
package program
