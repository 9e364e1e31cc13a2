// Package attachment holds the names and the order of steps that servers and agents share for attached CSI volumes.
//
//	pod on a node -> leader: creates the VolumeAttachment, and the driver's attacher attaches the volume
//	              -> agent: lists the volume in its Node's status.volumesInUse, then reads the VolumeAttachment
//	              -> agent: stages the volume if the VolumeAttachment is Usable
//	pod has ended -> agent: unstages the volume, then removes it from status.volumesInUse
//	              -> leader: writes DetachingAnnotation, then reads the Node, and deletes the VolumeAttachment if it is not in use
//
// Each side writes before it reads what the other side wrote. So the leader never detaches a volume that the agent stages.
// The agent's read must be linearizable.
package attachment
