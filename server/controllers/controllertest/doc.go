// Package controllertest runs controllers in tests, over a real store and the real writer.
//
// A Cluster applies proposals at once. Step plans every dirty key of one controller. Settle steps all controllers until
// nothing changes, and fails the test if they never stop. Kubelet simulates the nodes. A test that depends on time sets
// Cluster.Now or uses testing/synctest.
//
// A Cluster belongs to one goroutine.
package controllertest
