// Package dualstack holds the addresses and ranges of a cluster that has IPv4, IPv6 or both.
//
// The first entry of a list is of the cluster's primary family. A cluster's pod ranges, its service ranges and each
// node's addresses have the same families in the same order. The package has no state.
package dualstack
