// Package nflog receives the packets that an nftables rule copies with "log group".
//
// It works on a plain descriptor, so that the caller's event loop can poll it. Only one socket in a network namespace can bind a group.
package nflog
