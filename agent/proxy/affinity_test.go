package proxy

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"
)

// Once there are as many clients as can be remembered, most new ones must not cost a look at all others.
func TestAFullAffinityMakesRoomForMany(t *testing.T) {
	a := new(affinity)
	backend := netip.MustParseAddrPort("10.42.0.2:80")
	client := func(i uint32) netip.Addr { return netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, i))) }
	for i := range uint32(maxAffinityClients) {
		a.put(client(i), backend, time.Hour)
	}
	a.put(client(0), backend, time.Hour)
	if len(a.clients) != maxAffinityClients {
		t.Errorf("a client that is known makes others forgotten: %d are left", len(a.clients))
	}
	a.put(client(maxAffinityClients), backend, time.Hour)
	if _, ok := a.get(client(maxAffinityClients), time.Hour); !ok || len(a.clients) > maxAffinityClients*7/8+1 || len(a.clients) < maxAffinityClients/2 {
		t.Errorf("%d clients are left, the new one: %t", len(a.clients), ok)
	}
}
