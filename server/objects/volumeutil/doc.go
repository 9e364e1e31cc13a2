// Package volumeutil matches claims to volumes, and volumes to nodes, for the controllers and the scheduler.
// For disk images, an Order is what a claim asks for, and a Room is what the nodes have left.
// A Room also knows how much of that each namespace may take (shares.go).
// Disks and Unused compare the records with what the nodes report about their disks.
//
// All functions are pure and safe for concurrent use. A Room belongs to one plan.
package volumeutil
