// Package grpctest serves gRPC on a unix socket for the length of a test.
//
// Tests play drivers and plug-ins with it.
package grpctest
