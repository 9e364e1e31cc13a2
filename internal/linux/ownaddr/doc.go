// Package ownaddr answers questions about this machine's IP addresses. It holds no state.
package ownaddr
