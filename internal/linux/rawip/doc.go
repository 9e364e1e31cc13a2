// Package rawip sends IP packets from a chosen local address, and sets socket options that package net lacks.
//
// The kernel writes the IP header and fragments large packets. All functions may be called concurrently.
package rawip
