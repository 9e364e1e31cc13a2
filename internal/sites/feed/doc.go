// Package feed is what servers and agents exchange about sites: the stream of objects, the cluster's settings, and each
// node's report of its ports.
//
// The stream is JSON, one Line a line. Changes take effect together at the next Commit, so an agent never sees half of
// a state. Objects belongs to one goroutine.
package feed
