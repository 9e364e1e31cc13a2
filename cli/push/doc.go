// Package push sends images to the cluster's servers.
//
// Open reads an image and fixes its digest. Compressed layers stay as they are, and other layers are compressed with zstd.
// The result depends only on a layer's content, so the servers never get an unchanged layer twice.
// Layers are streamed, and all temporary files are in one folder, which Close removes.
//
// Push sends the missing blobs, then the manifests, and sets the tag last. So a failed push changes no tag, and can be repeated.
// One attempt stays with one server, because an upload lives there. After a failure the next server gets the blobs that are still missing.
//
// Any goroutine may use a Pusher or an Image.
package push
