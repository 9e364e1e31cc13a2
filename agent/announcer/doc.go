// Package announcer makes one node answer ARP and neighbor discovery for each address of a load balancer.
//
// The address is not assigned to any interface, so it exposes none of the node's ports and disappears when the agent
// exits. The nodes on a link elect the holder among themselves, without the servers; see DESIGN.md. While there is no
// address to announce, the package opens no socket and runs no timer.
//
// Run's goroutine owns all state. Update may be called by one other goroutine.
package announcer
