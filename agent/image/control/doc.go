// Package control lets the commands of holt image reach the images of an agent that runs on the same machine.
//
// The agent holds the store's lock, so the commands send their requests to the agent. The unix socket is in a directory that
// only root may enter, and there is no other access check. The protocol is HTTP with JSON, and may change between versions.
// Archives are named by their path, because both sides see the same files.
//
//	GET    /images           []image.Image
//	POST   /pull?ref=REF     Updates, one a line, until one has images or an error
//	POST   /import?path=FILE the same
//	DELETE /images?ref=REF
//
// Serve runs once for each directory; a Client may be used from many goroutines at once.
package control
