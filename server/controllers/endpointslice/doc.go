// Package endpointslice maintains the EndpointSlices of every Service that has a selector.
//
// A plan groups the Service's pods by port numbers, because named target ports may differ between pods. A slice holds at
// most 100 endpoints. Each of the Service's families has its own slices, and at least an empty one.
// Slices of users and other controllers are left alone.
//
// The slices also carry the mark that makes the proxies hold clients, while an app sleeps or its last pod is replaced (hold.go).
//
// The controller holds no state, apart from a cached count of the nodes.
package endpointslice
