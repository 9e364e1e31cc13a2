// Package csi is the node's side of the Container Storage Interface: it registers drivers, and has them mount volumes.
//
//	start of a pod  Publish    list in the Node's volumesInUse, await the VolumeAttachment, NodeStageVolume, NodePublishVolume
//	while it runs   Refresh    NodePublishVolume if the driver requires republishing, NodeExpandVolume if the claim has grown
//	end of a pod    Unpublish  NodeUnpublishVolume
//	afterwards      Run        NodeUnstageVolume once no pod has the volume, then its removal from volumesInUse
//
// The directories are the same as the kubelet's; see layout.go.
//
// Invariants:
//
//   - A record is on the disk before a driver is asked to stage or publish. It stays until the driver has undone the step, or has
//     rejected it with a final error. So the agent may die at any point, and cleaning up needs no server.
//   - A driver gets one such call for each volume at a time, as CSI demands. No call waits for another volume.
//   - The agent unmounts nothing for a driver, and removes only its records and empty directories.
//   - A node without drivers makes no request to the API.
//
// A Node is safe for concurrent use, but calls for the same volume of the same pod must not overlap.
package csi
