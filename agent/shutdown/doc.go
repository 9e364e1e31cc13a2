// Package shutdown stops a node's pods before the machine shuts down. Critical pods go last.
//
//	logind says PrepareForShutdown, or somebody runs holt agent shutdown
//	  -> the Node is not ready ("node is shutting down"), and admits no new pods
//	  -> the leader decides which pods are better replaced elsewhere
//	  -> pods stop within the grace period, critical ones (static, or of system priority) in the last part of it
//	  -> those pods get the phase Failed and the reason Terminated, and the others are suspended until after the reboot
//
// A signal stops only the agent and touches no pod, so an upgrade leaves pods running. Where logind runs, the agent holds a
// delay inhibitor and learns of a reboot before any unit is stopped. Other machines must run the command before they go down.
//
// Invariants:
//   - An agent that gets a signal during a shutdown first finishes the shutdown (Settled), within the grace period.
//   - A canceled shutdown makes the node ready again. So does the agent's next start.
//
// Run, Follow and Serve take one goroutine each. The other methods may be called concurrently.
package shutdown
