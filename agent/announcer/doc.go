// Package announcer makes one node answer ARP and neighbor discovery for each address of a load balancer.
//
// The address is on no interface, so it exposes no port of the node and ends with the agent. The nodes elect the holder
// on the same link, without the servers; see DESIGN.md. Without such an address the package has no socket and no
// timer.
//
// Run's goroutine owns all state. Update may be called by one other goroutine.
package announcer
