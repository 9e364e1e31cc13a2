// Package registry serves the OCI distribution API for the images that the servers keep. See DESIGN.md for the reasons.
//
//	upload -> blobs (this disk) -> replica (a majority of the servers) -> ImageManifest -> ImageTag
//
// Invariants:
//
//   - A manifest is written only while a majority holds its blobs, and a tag only after its manifest.
//   - A request reaches only the blobs of the namespace in its path, whatever digest it names. Only a Restorer copies
//     blobs from another, and only for a user who may read that namespace's recovery point or its entry in the trash.
//   - A node reads only the manifests and blobs of its pods' images.
//   - Blobs and manifests go to the disk as they arrive. Only one manifest at a time is parsed.
//
// Any goroutine may use a Registry.
package registry
