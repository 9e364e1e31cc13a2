// Package sitefeed sends the objects that sites need to the nodes that serve sites, and to no other node.
//
// Sources choose the objects, so they decide which Secrets leave the servers. Every server runs one Feed over its own
// state. It selects and encodes once for all its nodes, and is idle while no node is connected. The other functions are
// pure functions of a View, which controllers share. The reasons are in agent/sites/DESIGN.md.
package sitefeed
