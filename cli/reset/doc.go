// Package reset removes Holt from a machine. It builds a list of steps, prints the list, and then runs the steps.
//
// # Invariants
//
//   - Building the list changes nothing.
//   - Only what Holt is known to create is removed. Files and cgroups are recognized by name, and network state by its marks.
//   - Nothing is deleted through a link or a mount. Only the mounts of pods and of their volumes are unmounted.
//   - No file of a mounted volume is read, so a hanging NFS server only delays the exit of the processes that write to it.
//   - The key ring is deleted without a copy only if the remaining servers still have it.
//   - Each step can be repeated. Whatever a second run would need is removed last: credentials, a data directory's lock,
//     the configuration, the install record, and the binary.
package reset
