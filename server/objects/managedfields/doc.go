// Package managedfields maintains metadata.managedFields, which records the manager of each field. Server-side apply
// depends on it.
//
//	create, update, patch -> Tracker.Update: the changed fields go to the manager
//	apply                 -> Tracker.Apply: the applied fields are merged, or conflict with other managers
//	scale                 -> Tracker.UpdateScale, ApplyScale: spec.replicas of the scaled object
//
// The rules come from apimachinery's managedfields, and the schema from client-go. Parsing the schema's YAML takes 0.2 s
// and 21 MB, so schema.bin holds a compact form, with Scale added. A test compares the two, and rewrites the file when
// run with -update.
//
// The library takes longer than all the rest of a write. So its results are cached by the shape of the update (cache.go,
// shape.go), and a test compares cached results with the library's.
//
// Invariants:
//
//   - An object without managedFields is untracked until its first apply. That apply assigns the existing fields to
//     "before-first-apply".
//   - A no-op write leaves managedFields and their timestamps unchanged.
//   - A manager does not get the fields that its request cannot set, such as the status in a plain update.
//
// A Tracker is safe for concurrent use. The process reads the schema once, at the first use.
package managedfields
