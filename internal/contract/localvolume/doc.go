// Package localvolume holds the names that servers and agents share for volumes that are folders of a node. The leader
// asks for a folder, and the node's agent makes and removes it.
//
//	claim, node selected -> leader: PersistentVolume with Finalizer, path below the node's PathAnnotation
//	pod on that node     -> agent: makes the folder, once, and says so by MadeAnnotation
//	volume to be deleted -> agent: removes the folder if the reclaim policy is Delete, then takes Finalizer away
//
// Every folder has a PersistentVolume, also after a crash between any two steps.
package localvolume
