// Package push sends images to the cluster's servers.
//
// Open reads an image and computes its digest. Compressed layers stay as they are, and other layers are compressed with zstd.
// The result depends only on a layer's content, so the servers never get an unchanged layer twice.
// Layers are streamed, and all temporary files are in one directory, which Close removes.
//
// Push sends the missing blobs, then the manifests, and sets the tag last. So a failed push changes no tag, and can be repeated.
// Each attempt uses a single server, because an upload in progress exists only there. After a failure, the next server
// receives the blobs that are still missing.
//
// Any goroutine may use a Pusher or an Image.
package push
