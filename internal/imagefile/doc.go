// Package imagefile reads the files of container images: archives, OCI layouts, manifests and compressed layers.
// Agents import with it, and holt push reads with it on every operating system.
//
// Nothing in an archive is trusted: documents have a bounded size, and no name or link leads out of the archive.
// Any goroutine may use an Archive until it is closed.
package imagefile
