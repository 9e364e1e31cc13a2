// Package attachdetach keeps a VolumeAttachment for each CSI volume that a node's pods need, and reports the attached
// volumes in each Node's status. A driver's attacher does the work. Names and Events are Kubernetes'.
//
// A volume without a ReadWriteMany or ReadOnlyMany mode has one VolumeAttachment at most. The next node waits until the
// attacher has let the old VolumeAttachment go.
//
// An attachment that no pod needs is first annotated, and deleted by a later plan (internal/contract/attachment). That
// plan deletes it only in these cases:
//
//   - The volume was never attached, or the Node does not list it in status.volumesInUse. A Node that was deleted
//     and registered again gets a minute to list it.
//   - The node is lost, and package nodelifecycle has noted that the volume's pod has passed its fence.
//   - The Node has the out-of-service taint.
//   - No pod has needed the volume for 6 minutes, and the Node is not ready or is gone.
//
// The controller remembers only when these 6 minutes began. A new leader counts anew, so no two clocks are compared.
package attachdetach
