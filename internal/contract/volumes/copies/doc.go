// Package copies has the record of a volume that is a disk image, and the rules that servers and agents share for it.
// The classes sized and replicated have such volumes. A volume snapshot is a record too, without a PersistentVolume.
//
//	leader: creates the record with its copies, then a PersistentVolume of the same name with the CSI driver Driver
//	agent:  creates its copy's image, and writes the copy's Size; it formats the volume, and writes Capacity
//	leader: raises Request; the agents grow their images, and one agent grows the file system
//	leader: deletes the record; each agent trashes or erases its image, and removes its copy; the leader removes Finalizer
//
// The PersistentVolume has no node affinity, which would be immutable. A pod runs on the node of a Current copy.
//
// Invariants:
//
//   - A crash between any two steps leaves no image without a record. A restore, an adoption and the trash do, and package
//     volumedata describes such data.
//   - A record may be older than the data, so an agent erases the image of a Retired copy only if its own disk agrees. A
//     missing record removes no complete image.
//   - If an image was created and is missing, that is an error. It is never created again under the same ID.
//
// The functions are pure.
package copies
