// Command holt-shim runs the containers of one pod and outlives the agent. See DESIGN.md for the reasons.
//
// It is a separate static program, because libcontainer needs cgo and holt is pure Go. Package binary embeds it in holt.
// Package client starts it, and sends it the messages of package protocol.
//
//	holt-shim serve        runs the pod that DIR/pod.json describes; reads DIR from its standard input
//	holt-shim init         sets a container up from the inside; started by libcontainer
//	holt-shim seclude DIR  drops its privileges and the node's mounts, then runs pause; started by serve
//	holt-shim pause        the first process of a PID namespace that containers share
//	holt-shim thaw ...     thaws a paused pod if its shim dies or hangs; started by serve
//	holt-shim version
//
// Invariants:
//   - A shim serves one pod, in the pod's directory, and exits with it.
//   - When a shim dies, the parent-death signal kills its containers. A process that has changed its user gets no such
//     signal, so client.Cleanup kills the rest of the pod's cgroup.
//   - A shim runs outside of its pod's cgroup, so the pod's limits do not slow it down.
package main
