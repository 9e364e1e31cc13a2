// Package overflow describes the local volumes whose pods an agent has stopped, because they were filling the node's disk.
//
// The agent keeps the stops in an annotation of its Node. They therefore survive a restart of the agent without needing room on
// the disk, and holt why can explain them. A stop lasts until the disk has room again. In the meantime, no pod can mount the
// volume, unless its owner annotates the PersistentVolumeClaim. See agent/eviction for how the volume is chosen.
package overflow
