// Package cli is holt's command tree: one file per command group, with its flags and help.
//
// The files also implement the smaller commands: they check arguments, call the API, and print the results.
// Larger commands, such as holt deploy and holt install, have a package below this one.
// The commands holt server and holt agent turn their flags into a Config, and run the package server or agent.
//
// A command talks to a cluster through the Kubernetes API and the routes of internal/holtapi. It imports server code only
// to configure and run a server, to work on backup files, or to install the built-in CRDs.
//
// All commands follow the same conventions, and habits_test.go checks them. Use clusterFlags, namespaceFlag, outputFlag, yesFlag,
// durationFlag and arguments instead of their counterparts in cobra. A command's output is filtered for the terminal, so
// data that must arrive unchanged goes to rawOutput. A command that prints a secret calls protectOutput first.
//
// Main may be called once per process.
//
// The package compiles for macOS and Windows too. A command that needs Linux has a build constraint, and a line in system_other.go.
package cli
