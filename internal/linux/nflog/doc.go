// Package nflog receives the packets that an nftables rule copies with "log group".
//
// It works on a plain descriptor, so that the caller's event loop can poll it. One socket of a network namespace can have a group.
package nflog
