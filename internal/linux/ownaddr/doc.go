// Package ownaddr answers questions about this machine's IP addresses.
// It holds no state, and any goroutine may call it.
package ownaddr
