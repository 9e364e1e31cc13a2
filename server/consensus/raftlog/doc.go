// Package raftlog adapts a consensus.Server to the small interfaces that its users declare. So the API, admission and the
// controllers do not import package consensus.
//
// The types hold no state of their own, and any goroutine may use them.
package raftlog
