// Package consensustest starts real Raft clusters for the tests of other packages, with temporary directories and loopback
// TCP. It injects no faults: the tests of consensus have their own harness for that.
//
// A Cluster stops when its test ends. Any goroutine may use it.
package consensustest
