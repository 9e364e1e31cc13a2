package dns_test

import (
	"log/slog"
	"net/netip"
	"testing"

	mdns "github.com/miekg/dns"

	"github.com/holt-project/holt/agent/dns"
)

// FuzzAnswer feeds packets as a client may send them: each answer fits a datagram, can be read, and has the
// query's ID. Without resolvers nothing leaves the process.
func FuzzAnswer(f *testing.F) {
	for _, name := range []string{"web.shop.svc.cluster.local.", "loop.shop.svc.cluster.local.", "20.0.43.10.in-addr.arpa.", "fd00--1.a.pod.cluster.local.", "1.ip6.arpa.", "."} {
		for _, qtype := range []uint16{mdns.TypeA, mdns.TypeSRV, mdns.TypeANY, mdns.TypeAXFR} {
			q := new(mdns.Msg).SetQuestion(name, qtype)
			q.SetEdns0(512, true)
			raw, err := q.Pack()
			if err != nil {
				f.Fatal(err)
			}
			f.Add(raw)
		}
	}
	s := dns.New(dns.Config{Domain: "cluster.local", Addr: netip.MustParseAddr(dnsAddr)}, slog.New(slog.DiscardHandler))
	s.Update(entries())
	f.Fuzz(func(t *testing.T, raw []byte) {
		answer, ok := s.AnswerNow(nil, raw)
		if !ok {
			answer = s.ServeDatagram(t.Context(), raw)
		}
		var q, reply mdns.Msg
		if len(answer) == 0 && (q.Unpack(raw) != nil || q.Response) {
			return
		}
		if err := reply.Unpack(answer); err != nil || len(answer) > 1232 || !reply.Response || string(answer[:2]) != string(raw[:2]) {
			t.Errorf("got %q: %v", answer, err)
		}
	})
}
