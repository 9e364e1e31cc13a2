// Package compose translates a Compose project into ordinary Kubernetes objects. docs/reference/compose-keys.md describes what
// each key is translated to.
//
// Load reads all files, and Stages adds the images. compose-go merges and validates the files, but does not keep line
// numbers, so sources.go reads the same files again to find the line for each message.
//
// Invariants:
//   - Every key either works, or produces a note or an error. keys.go decides which, and rejects any key that it does not list.
//   - Nothing outside the project is read, or is returned in a Build, before Options.Allow has agreed. A mount never leads
//     outside. boundary.go decides what is outside, and consent.go collects the requests. references.go covers the files that
//     compose-go opens, and buildaccess.go what a builder gets. The Builds of a preview are not covered, and must not run.
//   - The same files, variables, images, PVCs and key give the same objects in the same order.
//   - Variables, mounted files and the words of commands that come from variables are only in Secrets. A variable reaches another
//     object only where the API needs a name, a path or a number.
//   - Secrets and Jobs are named by their content, so an old ReplicaSet keeps its old files. The exception is the Secret that
//     fills a data mount. It is left out once a workload uses it, and must not be pruned while one does.
//   - A service's names are aliases for the Service NAME-vip, which forwards all ports (dns.go). Published ports refer to container
//     ports by name, so no change cuts off the pods that are running (portnames.go).
//   - The package writes no file, and learns about the cluster only through Options.Cluster and WithImages.
//   - A directory or a VOLUME that has become a PVC stays one, and a deployed copy of files stays a copy until the file lists it as
//     data. data.go decides between the two. The files of a data mount are never part of a pod template (seed.go).
//
// Attempts to load are serialized, because compose-go warns through a global logger. Stages does not change its Project.
package compose
