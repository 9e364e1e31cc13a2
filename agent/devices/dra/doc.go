// Package dra is the node's side of dynamic resource allocation. It has each driver prepare the ResourceClaims of a pod before
// the pod's sandbox is created, and unprepare them after the last pod of a claim has stopped.
//
// Invariants:
//   - A claim is checkpointed before any driver is called, and until all its drivers have unprepared it. Drivers must accept
//     a repeated call, so the agent may die at any point.
//   - A claim is not prepared while it is being unprepared, or while an older claim of its name is still here.
//   - No mutex is held during a call, so a driver that hangs delays only the pods of its claims.
//   - The ResourceSlices of a driver are deleted when it has not been connected for 30 s.
//
// A Manager is safe for concurrent use, but calls for the same pod must not overlap.
package dra
