// Package namespace deletes the content of a terminating namespace, and then removes the namespace's finalizer.
//
// The content stays until 5 s after the deletionTimestamp. Objects with finalizers or a grace period keep the namespace Terminating.
// A condition lists the remaining objects.
//
// The controller holds no state.
package namespace
