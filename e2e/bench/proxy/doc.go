// Command proxy measures the Service proxy beside HAProxy in TCP mode, on the same path between the same two pods.
// It also measures how soon the proxies of many hosts follow a pod's readiness.
//
// docs/develop/benchmark-method.md has the method. It needs root, haproxy, nft, and the results of make build images kubectl.
// The local clusters are removed at the end, also after an interrupt.
package main
