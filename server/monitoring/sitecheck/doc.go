// Package sitecheck serves holtapi.PathSiteCheck, with which holt deploy measures a project's sites before and after a rollout.
//
//	collector -> the visitors' requests for a moment, and then Holt's own -> a tally for each declared path
//
// Invariants:
//
//   - A user sees and reaches only the sites of a namespace in which they may create Deployments.
//   - No request goes to a workload that is asleep, or that has turned Holt's requests off.
//   - The package keeps no state and judges nothing, so any server can answer. Any goroutine may use a Handler.
package sitecheck
