// Package socket serves and calls gRPC on Unix sockets.
// An address is a path, with or without unix:// in front.
package socket
