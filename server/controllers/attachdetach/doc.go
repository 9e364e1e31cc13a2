// Package attachdetach keeps a VolumeAttachment for each CSI volume that a node's pods need, and reports the attached
// volumes in each Node's status. The driver's attacher does the work. Names and Events are the same as in
// Kubernetes.
//
// A volume without the ReadWriteMany or ReadOnlyMany mode has at most one VolumeAttachment. The next node has to wait
// until the attacher has released the old one.
//
// An attachment that no pod needs is first annotated, and deleted by a later plan (internal/contract/volumes/attachment). That
// plan deletes it only in these cases:
//
//   - The volume was never attached, or the Node does not list it in status.volumesInUse. A Node that was deleted
//     and registered again gets a minute to list it.
//   - The node is lost, and package nodelifecycle has recorded that the pod's fencing deadline has passed.
//   - The Node has the out-of-service taint.
//   - No pod has needed the volume for 6 minutes, and the Node is not ready or is gone.
//
// The controller only remembers when those 6 minutes began. A new leader starts counting again, so the clocks of
// different servers are never compared.
package attachdetach
