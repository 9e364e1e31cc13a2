// Package image keeps a node's container images: it imports archives, pulls from registries, unpacks layers
// safely and mounts a container's root file system over them. See DESIGN.md for the reasons.
//
//	registries.yaml -> endpoints -> downloads, resumed -> layers, unpacked in parallel --> record
//	                                archive ------------^                                    |
//	                                             mounts <- images in use <- Mount, Unmount --'
//
// # Files
//
// A Store owns one directory, held by a lock file so that two processes never share it:
//
//	lock                     held with flock for the life of the Store
//	images/<config>.json     one record per image; its modification time is the image's last use
//	imports.json             which archives were imported, by size and modification time
//	salt.json                the salt for the hashes of credentials in the records
//	layers/<chain>/fs        an unpacked layer, in the format of an overlayfs lower directory
//	layers/<chain>/layer.json
//	layers/<chain>/unsettled a link to the ID of the boot that unpacked the layer; removed once the layer is synced
//	mounts/<config>.<hash>   a link to a directory where the image is mounted
//	tmp/                     work in progress; emptied by Open
//
// A layer is named by its chain ID (OCI image-spec, config.md), not by its diff ID. A directory that a layer
// mentions only as the parent of a file takes owner and mode from the layer below, so the same diff can
// unpack differently on another base. Images that share a base share its directories.
// A pushed image has its own record and layers for each namespace; pushed.go derives their names.
//
// # Invariants
//
//   - A directory under layers/ is complete. It is unpacked and verified under tmp/, and renamed after its lower layers.
//   - A power cut leaves no damaged layer, because Open removes the unsynced layers of other boots.
//   - An image that ImportFile has returned survives a power cut.
//   - A record is written after its layers, and deleted before them. Layers that no record refers to are swept.
//   - A name belongs to the image that got it last, but a pushed image takes no name from an imported image.
//   - Only pulls and lookups with the UID of a pushed image's namespace reach its record and its layers.
//   - A record lists the repositories and credentials of its image before a lookup can find the image.
//   - A mounted image is neither removed nor collected, whichever process mounted it.
//   - The unpacker never writes, links or reads outside the layer's own directory.
//   - Device nodes are rejected, except below dev/. The runtime mounts over that directory, so those are skipped.
//   - Only the extended attributes security.capability and user.* are kept. Setuid bits are kept too,
//     so the store has mode 0700.
//   - An image's size and file count are checked against the limits before the data reaches the disk.
//   - Credentials go only to their own host, and over TLS to that host's token service. Mirrors and the targets of
//     redirects never get a registry's credentials.
//
// # Concurrency
//
// All methods of Store may be called concurrently. Pulls of one reference with the same credentials share one
// transfer, which is canceled when the last caller gives up. Close waits for the Store's goroutines. Mount and
// Unmount of one directory must not overlap.
package image
