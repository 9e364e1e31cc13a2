// Package virtualip gives the API one address that a live server holds.
//
// The holder puts the address on its interface and announces it by ARP or NDP three times a second. Each server tells
// the others its state five times a second, by unicast frames of package neighbor. A server that hears nothing from the
// holder for 0.6 s, and knows a Raft leader, takes the address over. It waits another 0.15 s for each server with a lower
// address, so that they take turns. If the holder's machine still accepts connections, its process has only stalled, and
// the others wait 2 s. After a false alarm they wait longer; see package grace.
// The address has a short lifetime, so the kernel removes it from a holder that was killed or frozen.
//
// The holder need not be the leader, so an election breaks no connection. Two holders for a moment are harmless to the
// state, because every server serves the whole API.
//
// A first server that has lost all its disks creates a second cluster with the same virtual IP. Frames do not say which
// cluster they are from, but their sender is either a member or an outsider (outsiders.go). A cluster that is less than a
// day old and has had one server since the process started leaves the address to outsiders, until they have been silent
// for a minute. It hears them even if it took the address first, because servers send their heartbeats to the addresses of
// all their members, and to an outsider that claims the address.
//
// An Address belongs to one goroutine, but any goroutine may call Rival.
package virtualip
