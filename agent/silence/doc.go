// Package silence is the agent's record of the other nodes that do not respond. The Service proxy and the sites both report to
// it and act on it. See agent/proxy/DESIGN.md for the reasoning.
//
//	Nodes of the API --SetNodes--> Record --Follow--> Service proxy, site process
//	           probes of a node <--/    \<--Suspect--/
//
// # Invariants
//
//   - A proxy's report only starts probes. A node is silent because of the probes' results alone.
//   - A node is dead only if the cluster has marked it as lost, and its kernel has left the latest round of probes unanswered.
//   - A connection is given up only if its node is dead, and its own peer has been silent too.
//   - Nothing is probed while no node is lost and no proxy has reported one.
//
// All methods of Record and Latest may be called concurrently.
package silence
