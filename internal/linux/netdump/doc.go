// Package netdump reads complete lists of the kernel's links, addresses, routes, rules and neighbors.
//
// The kernel marks a netlink dump as interrupted if the list changes meanwhile, as it does whenever a pod starts. Such a dump
// may lack entries that have not changed. Any goroutine may call the functions.
package netdump
