package testkit

import (
	"crypto/rand"
	"net/netip"
)

// OwnLoopback returns a random one of six million loopback addresses, on which a test can use fixed ports below 32768. Asking
// the kernel for a free port and closing it again is not safe, because the kernel may hand that port out a second time.
func OwnLoopback() netip.Addr {
	var random [3]byte
	rand.Read(random[:])
	return netip.AddrFrom4([4]byte{127, 100 + random[0]%100, random[1], 1 + random[2]%250})
}
