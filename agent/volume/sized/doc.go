// Package sized keeps this node's copies of the volumes that have a size: those of the classes sized and replicated, and volume snapshots.
// Each record (package copies) has a worker, which makes, copies, grows and removes the disk image. DESIGN.md has the reasons.
//
//	Dir/NAME/image        the disk image
//	Dir/NAME/copy.json    the copy's ID, and what else the next agent needs
//	Dir/NAME/pod-UID      empty; the pod uses the volume, or waits for it. Abort renames it to aborted-UID
//	Dir/NAME/frozen       empty; this agent may have frozen the file system
//	MountDir/NAME/data    the folder that pods see, in the mounted file system
//
// Invariants:
//
//   - An image that exists is never formatted again, and a missing image is never made again under the same ID.
//   - Only a record removes an image, and only while no pod and no holder uses it.
//   - A pod is noted before its volume is opened, and forgotten after the volume is closed.
//   - Pods and holders exclude each other. After Abort, nobody gets the volume until it was closed.
//   - Observe, Abort, Used and Uses never wait for a volume's device.
//
// Any goroutine may call any method, except Observe.
package sized
