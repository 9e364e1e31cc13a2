package admission

import (
	"encoding/binary"
	"math/rand/v2"
	"net/netip"

	"github.com/holt-project/holt/internal/contract/network/ports"
)

// addressRange is the set of addresses of a prefix that Services may have, numbered from zero. The network's own
// address and, for IPv4, its broadcast address are not among them.
type addressRange struct {
	prefix netip.Prefix
	bands
}

// maxAddresses bounds the search in a wide (IPv6) range.
const maxAddresses = 1 << 20

func newAddressRange(p netip.Prefix) addressRange {
	p = p.Masked()
	bits := p.Addr().BitLen() - p.Bits()
	size := uint64(maxAddresses)
	if bits < 20 {
		size = 1 << bits
	}
	unusable := uint64(1)
	if p.Addr().Is4() {
		unusable = 2
	}
	if size <= unusable {
		return addressRange{prefix: p}
	}
	return addressRange{p, bands{size - unusable, staticBand(size, 16, 256)}}
}

// at returns address number i: the network's address plus i plus one.
func (r addressRange) at(i uint64) netip.Addr {
	b := r.prefix.Addr().As16()
	low := binary.BigEndian.Uint64(b[8:])
	binary.BigEndian.PutUint64(b[8:], low+i+1)
	a := netip.AddrFrom16(b)
	if r.prefix.Addr().Is4() {
		return a.Unmap()
	}
	return a
}

// contains reports whether a Service may request the address.
func (r addressRange) contains(a netip.Addr) bool {
	return r.prefix.Contains(a) && a != r.prefix.Addr() && (!a.Is4() || r.prefix.Contains(a.Next()))
}

// PortRange is a range of ports, both ends included.
type PortRange struct{ First, Last int32 }

// DefaultNodePorts is Kubernetes' range of node ports.
var DefaultNodePorts = PortRange{ports.FirstNodePort, ports.LastNodePort}

func (r PortRange) contains(p int32) bool { return p >= r.First && p <= r.Last }

func (r PortRange) bands() bands {
	size := uint64(r.Last - r.First + 1)
	return bands{size, staticBand(size, 32, 128)}
}

// bands divides the numbers below size. The ones below static are allocated last, so that manifests can request them.
type bands struct{ size, static uint64 }

// staticBand returns the size of the static band by Kubernetes' formula.
func staticBand(size, divisor, maxSize uint64) uint64 {
	const minSize = 16
	if size <= minSize {
		return 0
	}
	return min(max(minSize, size/divisor), maxSize)
}

// sample tries a few random numbers of the dynamic band, or all numbers of a small band.
func (b bands) sample(tryTake func(i uint64) bool) bool {
	const tries = 32
	if b.size-b.static <= tries {
		return b.scanDynamic(tryTake)
	}
	for range tries {
		if tryTake(b.static + rand.Uint64N(b.size-b.static)) {
			return true
		}
	}
	return false
}

func (b bands) scanDynamic(tryTake func(i uint64) bool) bool {
	return scan(b.size-b.static, func(i uint64) bool { return tryTake(b.static + i) })
}

func (b bands) scanStatic(tryTake func(i uint64) bool) bool { return scan(b.static, tryTake) }

// scan calls tryTake once for each number below n, until it returns true. It starts at a random number, so that an address
// that was just released does not go straight to the next Service.
func scan(n uint64, tryTake func(i uint64) bool) bool {
	if n == 0 {
		return false
	}
	start := rand.Uint64N(n)
	for i := range n {
		if tryTake((start + i) % n) {
			return true
		}
	}
	return false
}
