package siteprocess

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"unsafe"

	"sigs.k8s.io/randfill"

	"github.com/holt-project/holt/internal/sites/routing"
	"github.com/holt-project/holt/internal/testkit"
)

// This test fails for a new field of the table that the codec cannot carry.
func TestTablesArriveAsTheyAre(t *testing.T) {
	var e tableEncoder
	var d tableDecoder
	for seed := range int64(200) {
		table := new(routing.Table)
		randfill.NewWithSeed(seed).NilChance(.2).NumElements(0, 2).MaxDepth(16).Funcs(
			func(a *netip.Addr, c randfill.Continue) {
				*a, _ = netip.AddrFromSlice([]byte("0123456789abcdef")[:4<<c.Intn(3)])
			},
			func(p *netip.Prefix, c randfill.Continue) { *p = netip.PrefixFrom(netip.IPv6Loopback(), c.Intn(129)) },
			func(s *string, c randfill.Continue) { *s = c.String(2*longString) + "\xff"[:c.Intn(2)] },
		).Fill(table)
		data, err := e.encode(table)
		testkit.Must(t, err)
		if got := d.decode(data); !reflect.DeepEqual(got, table) {
			t.Fatalf("seed %d: got %+v, want %+v", seed, got, table)
		}
	}
}

func TestTablesKeepTheirSharing(t *testing.T) {
	cas := strings.Repeat("c", 1<<20)
	sources := make([]netip.Prefix, 10_000)
	newRule := func() *routing.Rule {
		return &routing.Rule{AllowSources: sources, Backends: []routing.Backend{{TLS: &routing.BackendTLS{CAs: cas}}}}
	}
	var e tableEncoder
	var d tableDecoder
	send := func(atMost int, rules ...*routing.Rule) []*routing.Rule {
		t.Helper()
		data, err := e.encode(&routing.Table{Listeners: []routing.Listener{{Hosts: []routing.Host{{Rules: rules}}}}})
		testkit.Must(t, err)
		if len(data) > atMost {
			t.Errorf("the table has %d bytes, want at most %d", len(data), atMost)
		}
		return d.decode(data).Listeners[0].Hosts[0].Rules
	}
	kept := newRule()
	first := send(1100<<10, kept, newRule(), kept)
	send(100, kept)
	third := send(300, kept, newRule())
	if first[0] != first[2] || first[0] != third[0] || &first[1].AllowSources[0] != &third[1].AllowSources[0] ||
		unsafe.StringData(first[1].Backends[0].TLS.CAs) != unsafe.StringData(third[1].Backends[0].TLS.CAs) {
		t.Error("the decoded tables do not share their parts")
	}
	send(100)
	if len(e.parts) != 3 || len(d.parts) != 3 {
		t.Errorf("%d and %d parts are left, want the table, its listeners and its hosts", len(e.parts), len(d.parts))
	}
}
