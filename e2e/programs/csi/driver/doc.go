// Package driver is a CSI driver for tests. A volume is a sparse image on a loop device, with XFS, ext4 or no file system.
//
// All hosts of a local cluster see the driver's folder, so a volume can move between nodes. The folder has:
//
//	volumes/ID.img, ID.json      a volume and its record; an empty image of the right size is a static volume
//	snapshots/ID.img, ID.json    a copy of an image
//	nodes/NAME                   the nodes on which the driver has run
//	faults/METHOD                "hang" blocks the calls of a method until the file is gone; "garbage" corrupts the answers
//
// The driver is strict, so that a wrong order of calls fails a test. A node stages only a volume that is attached to it,
// publishes only a staged volume, and unstages only a volume without targets. A loop device holds a lock on its image.
// So two nodes never have the same volume, and a volume in use cannot be deleted.
//
// The kernel frees a loop device with its last user, also after a kill. The driver itself is that user for a block volume,
// so block volumes do not outlive the driver's process. A snapshot of a mounted volume has only the synced data.
// XFS grows while it is mounted; ext4 needs CAP_SYS_RESOURCE for that.
package driver
