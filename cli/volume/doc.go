// Package volume implements holt volume. It uses only the API: objects, and the agents' routes behind nodes/proxy.
//
// The commands check their preconditions early so that they can give a helpful error, but it is the agents that enforce
// them; see agent/volume/transfer/DESIGN.md.
// An archive passes through this process in a bounded buffer, even during a move.
//
// An adoption erases nothing, and can be repeated after each of its writes. Its volume has the policy Retain until the claim
// is bound, and a volume that has data gives that up only if the user names another node. A command that has to create
// a claim again saves it first, so that the claim survives if the command is killed; see nextclaim.go.
// An import checks the user's rights before it asks for a new volume; see rights.go.
package volume
