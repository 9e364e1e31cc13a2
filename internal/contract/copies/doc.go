// Package copies has the record of a volume that is a disk image, and the rules that servers and agents share for it.
// The classes sized and replicated have such volumes. A volume snapshot is a record too, without a PersistentVolume.
//
//	leader: creates the record with its copies, then a PersistentVolume of the same name with the CSI driver Driver
//	agent:  creates its copy's image, and writes the copy's Size; it formats the volume, and writes Capacity
//	leader: raises Request; the agents grow their images, and one agent grows the file system
//	leader: deletes the record; each agent removes its image and its copy; the leader removes Finalizer
//
// The PersistentVolume has no node affinity, which would be immutable. A pod runs on the node of a Current copy.
//
// Invariants:
//
//   - Every image has a record, also after a crash between any two steps.
//   - An agent removes an image only if a record tells it to. A missing record removes nothing.
//   - If an image was created and is missing, that is an error. It is never created again under the same ID.
//
// The functions are pure.
package copies
