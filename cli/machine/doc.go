// Package machine finds the server and the agent of this machine, with their settings, for holt check, reset and debug.
//
// A machine is a network namespace, so each host of a local cluster is a machine. A running process tells its settings by
// its arguments. Without a process, /etc/holt and the defaults count, but only in the network namespace of process 1.
// The package changes nothing.
package machine
