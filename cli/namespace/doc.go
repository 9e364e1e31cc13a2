// Package namespace implements holt namespace, which backs up a namespace, and restores or copies it.
//
// It uses only the API, as the user who runs the command, so authorization and admission apply to everything that it writes.
// A restore takes these steps:
//
//	choose the source -> survey the cluster -> plan -> print, ask -> back up -> stop, fill the volumes -> start -> wait
//
// # Invariants
//
//   - The plan is a pure function of the source, the survey and the options.
//   - The restore's journal names its source before anything else changes, so a repeated command resumes with the same source.
//   - No workload is created before all volumes are complete, and no volume is written afterwards.
//   - An object gets its owner references only when all objects exist, and a deletion never cascades to a claim.
//   - Nothing outside the namespace is written, except for the volumes of its claims.
//
// See DESIGN.md for the reasons behind the design.
package namespace
