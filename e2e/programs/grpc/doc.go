// Command grpc is a client and a server of grpc-go that read and write slowly, with the proxy of sites between them.
//
// Its argument is the proxy's address for TLS. It prints the address of its server, and starts the client when its
// standard input ends. It fails unless all calls succeed on one connection. TestSlowClientOfGRPC runs it.
//
// It is a Go module of its own, so that gRPC cannot reach the holt binary.
package main
