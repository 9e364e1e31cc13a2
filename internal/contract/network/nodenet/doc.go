// Package nodenet has what servers and agents agree on about the network between machines: which traffic is encrypted, which
// nodes are outside the servers' network, and how a node reports a broken path.
//
// An outside node is behind NAT, or reaches the servers only at their external addresses. Nobody dials its cluster address.
// It keeps a tunnel to each server instead of gossiping, and exchanges pod traffic only through WireGuard.
//
// The package holds no state.
package nodenet
