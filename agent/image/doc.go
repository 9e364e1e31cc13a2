// Package image keeps a node's container images: it imports archives, pulls from registries, unpacks layers
// safely and mounts a container's root file system over them. DESIGN.md gives the reasons.
//
//	registries.yaml -> endpoints -> downloads, resumed -> layers, unpacked side by side -> record
//	                                archive ------------^                                    |
//	                                             mounts <- images in use <- Mount, Unmount --'
//
// # Files
//
// A Store owns one folder, held by a lock file so that two processes never share it:
//
//	lock                     held with flock for the life of the Store
//	images/<config>.json     one record per image; its time is when the image was used last
//	imports.json             which archives were imported, by size and modification time
//	salt.json                the salt for the hashes of credentials in the records
//	layers/<chain>/fs        an unpacked layer, in the form that overlayfs wants its lower folders
//	layers/<chain>/layer.json
//	layers/<chain>/unsettled a link to the ID of the boot that unpacked the layer; removed once the layer is synced
//	mounts/<config>.<hash>   a link to a folder where the image is mounted
//	tmp/                     work in progress; emptied by Open
//
// A layer is named by its chain ID (OCI image-spec, config.md), not by its diff ID. A folder that a layer
// mentions only as the parent of a file takes owner and mode from the layer below, so the same diff can
// unpack differently on another base. Images that share a base share its folders.
// A pushed image has its own record and layers for each namespace; pushed.go makes their names.
//
// # Invariants
//
//   - A folder under layers/ is complete. It is unpacked and verified under tmp/, and renamed after its lower layers.
//   - A power cut leaves no damaged layer, because Open removes the unsynced layers of other boots.
//   - A record is written after its layers, and deleted before them. Layers that no record names are swept.
//   - A name belongs to the image that got it last, but a pushed image takes no name from an imported image.
//   - Only pulls and lookups with the UID of a pushed image's namespace reach its record and its layers.
//   - A record lists the repositories and credentials of its image before a lookup can find the image.
//   - A mounted image is neither removed nor collected, whichever process mounted it.
//   - The unpacker never writes, links or reads outside the layer's own folder.
//   - Device nodes are refused. Below dev/, which the runtime covers, they are left out.
//   - Of extended attributes only security.capability and user.* survive. Setuid bits survive, so the store has mode 0700.
//   - Bytes and entries of an image are bounded before they reach the disk.
//   - Credentials go only to their own host, and over TLS to that host's token service. Mirrors and the targets of
//     redirects never get a registry's credentials.
//
// # Concurrency
//
// All methods of Store may be called concurrently. Pulls of one reference with the same credentials share one
// transfer, which ends when the last caller gives up. The Store's goroutines are joined by Close. Mount and
// Unmount of one folder must not overlap.
package image
