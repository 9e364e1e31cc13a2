// Package virtualip gives the API one address that a live server holds.
//
// The holder puts the address on its interface and announces it by ARP or NDP five times a second. The announcements
// are also its heartbeat: a server that hears none for 0.6 s, and knows a Raft leader, takes the address over.
// The address has a short lifetime, so the kernel removes it from a holder that was killed or frozen.
//
// The holder need not be the leader, so an election breaks no connection. Two holders for a moment are harmless to the
// state, because every server serves the whole API.
//
// An Address belongs to one goroutine.
package virtualip
