// Package nodeipam assigns each node a pod subnet from each of the cluster's ranges.
//
// A node gets the lowest free subnet and keeps it for life. One plan serves all nodes, so no subnet is assigned twice.
//
// The controller holds no state.
package nodeipam
