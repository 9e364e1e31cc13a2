// Package images has what servers, agents and commands agree on about pushed images: their names, and their objects.
//
// The image holt.local/NAMESPACE/NAME:TAG is served below /v2/NAMESPACE/NAME/ on the API's port of every server.
// The host is only a name, and is never resolved.
//
// The functions are pure.
package images
