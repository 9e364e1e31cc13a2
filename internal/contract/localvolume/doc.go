// Package localvolume holds the names that servers and agents share for volumes that are directories on a node. The leader
// asks for a directory, and the node's agent creates and removes it.
//
//	claim, node selected -> leader: PersistentVolume with Finalizer, path below the node's PathAnnotation
//	pod on that node     -> agent: creates the directory once, and records that in MadeAnnotation
//	volume to be deleted -> agent: removes the directory if the reclaim policy is Delete, then removes Finalizer
//
// Every directory has a PersistentVolume, even after a crash between any two steps.
package localvolume
