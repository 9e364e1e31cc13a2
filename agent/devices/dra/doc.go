// Package dra is the node's side of dynamic resource allocation. It has each driver prepare the ResourceClaims of a pod before
// the pod's sandbox is made, and unprepare them after the last pod of a claim has ended.
//
// Invariants:
//   - The checkpoint has a claim before a driver hears of it, and until all its drivers have unprepared it. Drivers must accept
//     a repeated call, so the agent may die at any point.
//   - A claim is not prepared while it is being unprepared, or while an older claim of its name is still here.
//   - No mutex is held during a call, so a driver that hangs delays only the pods of its claims.
//   - The ResourceSlices of a driver are deleted when it has not been connected for 30 s.
//
// Any goroutine may call the methods of Manager, but only one goroutine at a time for each pod.
package dra
