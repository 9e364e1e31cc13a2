// Package volume sets up the volumes of one pod. types.go lists the volume types, and each type has its own file.
//
//	emptyDir                          a directory or a tmpfs
//	hostPath                          a path of the node
//	persistentVolumeClaim, ephemeral  the claim's PersistentVolume: local, hostPath, nfs, csi, or a disk image (sized.go)
//	nfs                               an export, mounted by mount.nfs
//	csi                               an inline volume of a driver
//	configMap                         files on the disk
//	secret, downwardAPI, projected    files in a tmpfs, which is not swapped from Linux 6.4 on
//	image                             mounted by the pod's worker
//
// See layout.go for the directories, and remove.go for how volumes are torn down. PersistentVolumeClaims, nfs and csi
// volumes are mounted in background goroutines (job.go). The subpackages sized and replicated implement the StorageClasses
// of those names.
//
// Files are kept up to date with their sources: the caller calls Refresh at Made.Next, and Make when the pod has changed.
// The names in a volume are symbolic links through "..data", which is replaced by a single rename, so a reader never sees
// half of an update. A token is renewed after 80% of its lifetime, and a pod certificate at the time that its signer
// specifies. CopyDeclared creates the volumes that images declare. Fill and Seed give a new PVC its first files, from an image or
// from a Secret.
//
// Invariants:
//
//   - Make is safe to repeat, even if the agent was killed at any point. It never removes the containers' data.
//   - Nothing is written outside the volume's directory, whatever names and paths the pod or its objects have.
//   - No method keeps waiting for a hung file system after its context is canceled.
//   - Removing a pod never deletes files from a persistent volume, an NFS export or a CSI volume.
//   - The kernel resolves a subPath beneath its volume, and the result is mounted by descriptor. No link or rename escapes.
//   - The directory of a persistent volume is created only once, and is removed before the volume's object is gone (LocalDirs).
//   - A token or certificate that cannot be renewed is kept for as long as it is valid.
//
// A Set is not safe for concurrent use.
package volume
