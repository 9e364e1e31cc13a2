// Package sized manages the disk images on this node. Volumes of the StorageClasses "sized" and "replicated" are stored in
// disk images, and so are their snapshots. Each volume has a record (package copies) that lists its copies, and a worker on
// this node that creates, fills, grows and removes the local copy. DESIGN.md explains the design.
//
//	Dir/NAME/image        the disk image
//	Dir/NAME/copy.json    the copy's ID, and whatever else the next agent needs
//	Dir/NAME/pod-UID      empty marker: the pod is using the volume or waiting for it; Abort renames it to aborted-UID
//	Dir/NAME/frozen       empty marker: this agent may have frozen the file system
//	Dir/NAME/partial      marker, as are received, leaving and unclaimed: what the node knows about the data (markers.go)
//	Dir/NAME/label.json   belongs to package inventory
//	MountDir/NAME/data    the directory that pods see, inside the mounted file system
//
// Besides pods, a volume can be used by a holder, which is a move, an export or an import (hold.go, move.go), and by a
// borrower, which is a backup (borrow.go). remove.go has the decisions to erase an image, and scan.go lists the images for
// the node's report.
//
// Invariants:
//
//   - An existing image is never formatted again, and a missing image is never recreated under the same ID.
//   - An image is removed only if it is incomplete, if its volume was deleted, or if the record and the node's own markers
//     agree that another node has its data. It is never removed while a pod or holder is using it.
//   - A move fills only an image that it has created, and no pod gets that image before it is complete.
//   - A pod's marker is written before its volume is opened, and removed after the volume is closed.
//   - Pods and holders exclude each other. After Abort, nobody can use the volume until it has been closed.
//   - A borrower never formats a volume, and is recalled as soon as it is in the way of anything else.
//   - Observe, Abort, Used and Uses never wait for a volume's device.
//
// All methods except Observe are safe for concurrent use.
package sized
