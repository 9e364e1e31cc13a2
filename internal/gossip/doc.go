// Package gossip is the encrypted pool in which all servers and agents tell each other which of them are alive.
//
// It wraps hashicorp/memberlist (SWIM with Lifeguard). Anyone who holds the key is trusted, so gossip is only a hint: it
// wakes the leader, which decides through Raft. memberlist does not rejoin after a partition, so Run keeps joining the known
// addresses.
//
// A Pool may be used by any goroutine.
package gossip
