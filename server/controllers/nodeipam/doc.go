// Package nodeipam assigns each node a pod subnet in each IP family, and tells every node the added pod ranges.
//
// A node gets the lowest free subnet of the first range that has one, and keeps it for life. One plan serves all nodes, so
// no subnet is assigned twice.
//
// The controller holds no state.
package nodeipam
