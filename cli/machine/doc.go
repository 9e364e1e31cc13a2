// Package machine finds the server and the agent of this machine, with their settings, for holt check, reset and debug.
//
// A machine is a network namespace, so each host of a local cluster is a machine. The settings of a running process are
// read from its arguments. If none is running, they come from /etc/holt and the defaults, but only in the network namespace
// of process 1.
// The package changes nothing.
package machine
