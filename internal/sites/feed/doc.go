// Package feed is what servers and agents exchange about sites: the stream of objects, the cluster's settings, and each
// node's report of its ports.
//
// The stream consists of JSON objects of the type Line, one per line. Changes take effect together at the next Commit, so
// an agent never sees a partial state. Objects is not safe for concurrent use.
package feed
