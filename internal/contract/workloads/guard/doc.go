// Package guard has the annotations of a guarded rollout, which controllers, the diagnosis and holt deploy share.
//
// A Deployment opts in with Annotation. The deployment controller then starts a new ReplicaSet in the state Trying, with one
// pod. Package rolloutguard sets the verdict, and a person may set any state.
package guard
