// Package localvolume holds the names that servers and agents share for volumes that are directories on a node. The leader
// asks for a directory, and the node's agent creates and removes it.
//
//	claim, node selected -> leader: PersistentVolume with Finalizer, path below the node's PathAnnotation
//	pod on that node     -> agent: creates the directory once, and records that in MadeAnnotation
//	volume to be deleted -> agent: trashes or erases the directory if the reclaim policy is Delete, then removes Finalizer
//	move or adoption     -> command: points the volume to another node, and records that in MoveAnnotation
//
// A crash between any two steps leaves no directory without a PersistentVolume. A restore, an adoption, the policy Retain and
// the trash do, and package volumedata describes such data.
package localvolume
