// Package volume makes the volumes of one pod. types.go has the table of types, and each type has a file.
//
//	emptyDir                          a folder or a tmpfs
//	hostPath                          a path of the node
//	persistentVolumeClaim, ephemeral  the claim's PersistentVolume: local, hostPath, nfs, csi, or a disk image (sized.go)
//	nfs                               an export, mounted by mount.nfs
//	csi                               an inline volume of a driver
//	configMap                         files on the disk
//	secret, downwardAPI, projected    files in a tmpfs, which is not swapped from Linux 6.4 on
//	image                             mounted by the pod's worker
//
// layout.go has the folders. Claims, nfs and csi are mounted by goroutines (job.go). remove.go has the end of all volumes.
//
// Files follow their sources: the caller calls Refresh at Made.Next, and Make when the pod has changed. Names in the volume are
// links through "..data", which one rename replaces, so a reader never sees half of a change. A token is renewed after
// four fifths of its lifetime, and a pod's certificate at the time that its signer names.
// CopyDeclared makes the volumes that images declare.
//
// Invariants:
//
//   - Make may be repeated, also after the agent was killed at any point. The containers' data stays.
//   - Nothing is written outside the volume's folder, whatever names and paths the pod or its objects have.
//   - No method waits for a file system that hangs after its context has ended.
//   - The end of a pod deletes no file of a persistent volume, an export or a driver.
//   - The kernel resolves a subPath beneath its volume, and the result is mounted by descriptor. No link or rename escapes.
//   - The folder of a persistent volume is made once, and removed before the volume's object is gone (Folders).
//   - A token or certificate that cannot be renewed stays as long as it is valid.
//
// A Set belongs to one goroutine.
package volume
