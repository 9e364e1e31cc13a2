// Package grpctest serves gRPC on a unix socket for the length of a test.
//
// Tests use it to fake drivers and plugins.
package grpctest
