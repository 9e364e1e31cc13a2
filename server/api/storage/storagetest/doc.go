// Package storagetest tests a store against the contract of package storage. The store may be memory, a single server,
// a leader or a follower.
//
// Run is the whole suite. The tests share one store: each has its own namespace and orders events by revision alone.
// They run one after the other, because some tests use up the history.
package storagetest
