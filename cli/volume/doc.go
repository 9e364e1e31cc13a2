// Package volume has the commands of holt volume. They use only the API: objects, and the agents' routes behind nodes/proxy.
//
// The commands check early, to explain a refusal. The agents enforce the rules; see agent/volume/transfer/DESIGN.md.
// An archive passes through this process in a bounded buffer, also in a move.
package volume
