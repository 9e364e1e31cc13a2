// Package reset takes Holt off a machine. It makes a list of steps, prints the list, and runs the steps.
//
// # Invariants
//
//   - Making the list changes nothing.
//   - Only what Holt is known to make is removed: by name in its folders and cgroups, by mark in the network.
//   - Nothing is deleted through a link or a mount. Only the mounts of pods and of their volumes are unmounted.
//   - No file of a mounted volume is read, so an NFS server that hangs delays only the end of processes that write to it.
//   - The key ring is deleted without a copy only if other servers go on with it.
//   - Each step can be repeated. What a later run needs goes last: credentials, a data folder's lock, the
//     configuration, the record of the install, and the binary.
package reset
