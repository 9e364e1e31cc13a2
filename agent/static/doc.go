// Package static reads static pods from the manifests in a directory. They run without a server.
//
//	directory -> Pods.Load -> pods.Manager, beside the pods of the API
//	                 |
//	                 +-> mirror pods in the API, for clients
//
// Each file holds one pod. The file's hash is the pod's UID, so a changed file is another pod. The pod's name ends with the
// node's name. The Node owns the mirror pod, which has the pod's status. A deleted mirror is recreated, and the pod keeps
// running.
//
// Invariants:
//
//   - A static pod refers to no object of the API. Only its file defines it.
//   - A pod whose file has changed or gone gets its grace period before another pod of its name starts.
//   - A static pod starts, stops and is replaced even while no server answers.
//   - The Manager knows a static pod by its own UID. The API knows it by the mirror's UID.
//   - A mirror counts only if its namespace, name and annotation match a static pod, because users can create mirrors too.
//
// Any goroutine may call the methods of Pods.
package static
