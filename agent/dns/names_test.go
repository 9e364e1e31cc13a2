package dns_test

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	mdns "github.com/miekg/dns"

	"github.com/holt-project/holt/agent/dns"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/network/dnssettings"
)

// expect asks "TYPE name" and compares the records' data, or the error code. @ stands for the namespace shop.
func (s *site) expect(t *testing.T, answers map[string]string) {
	t.Helper()
	expand := strings.NewReplacer("@", ".shop.svc.cluster.local.").Replace
	for question, want := range answers {
		qtype, name, _ := strings.Cut(expand(question), " ")
		if qtype == "PTR" {
			name, _ = mdns.ReverseAddr(name)
		}
		reply := s.ask(t, name, mdns.StringToType[qtype])
		var data []string
		for _, rr := range reply.Answer {
			data = append(data, strings.TrimPrefix(rr.String(), rr.Header().String()))
		}
		slices.Sort(data)
		if reply.Rcode != mdns.RcodeSuccess {
			data = append(data, mdns.RcodeToString[reply.Rcode])
		}
		if got := strings.Join(data, ", "); got != expand(want) {
			t.Errorf("%s: got %q, want %q", question, got, want)
		}
	}
}

func TestFamiliesPodsAndDeletion(t *testing.T) {
	s := newSite(t)
	ofServices := map[string]string{
		"A dual@":                   "10.43.0.21",
		"AAAA dual@":                "fd00:43::21",
		"SRV _http._tcp.dual@":      "0 100 80 dual@",
		"PTR fd00:43::21":           "dual@",
		"AAAA six@":                 "fd00:42::5",
		"A six@":                    "",
		"AAAA fd00-42--5.six@":      "fd00:42::5",
		"PTR fd00:42::5":            "fd00-42--5.six@",
		"PTR fd00:42::6":            "NXDOMAIN",
		"SRV db@":                   "0 50 8080 10-42-2-6.db@, 0 50 8080 db-0.db@",
		"SRV _http._udp.db@":        "NXDOMAIN",
		"A web-0.web@":              "10.42.1.7",
		"A 10-42-1-7.web@":          "10.42.1.7",
		"A 10-42-1-8.web@":          "NXDOMAIN",
		"CNAME my_alias@":           "web.example.org.",
		"A loop@":                   "SERVFAIL",
		"CNAME long@":               "SERVFAIL",
		"A shop.svc.cluster.local.": "",
	}
	s.expect(t, ofServices)
	s.expect(t, map[string]string{
		"A 10-42-3-4.shop.pod.cluster.local.":       "10.42.3.4",
		"AAAA fd00-42--9.shop.pod.cluster.local.":   "fd00:42::9",
		"A 10-42-3.shop.pod.cluster.local.":         "NXDOMAIN",
		"A kube-dns.kube-system.svc.cluster.local.": dnsAddr,
		"A ns.dns.cluster.local.":                   dnsAddr,
		"AXFR cluster.local.":                       "REFUSED",
	})
	s.server.Update(entries())
	for _, e := range entries() {
		s.server.Update([]servicefeed.Entry{{Name: e.Name, Slices: e.Slices}})
	}
	for question := range ofServices {
		s.expect(t, map[string]string{question: "NXDOMAIN"})
	}
}

func TestHeadlessAddressesChangeTheirOrder(t *testing.T) {
	s := newSite(t)
	first := map[string]bool{}
	for range 100 {
		first[s.ask(t, "db.shop.svc.cluster.local.", mdns.TypeA).Answer[0].String()] = true
	}
	if len(first) != 2 {
		t.Errorf("these came first: %v", first)
	}
}

func configure(server *dns.Server, data map[string]string) {
	settings, _ := dnssettings.Parse(data)
	server.Configure(settings)
}

func TestSettings(t *testing.T) {
	s := newSite(t)
	s.serveUpstream(t, upstream, world("198.51.100.80"))
	s.serveUpstream(t, "203.0.113.54", world("198.51.100.81"))
	configure(s.server, map[string]string{
		"hosts":        "192.0.2.1 nas.lab.test\n2001:db8::1 nas.lab.test\n192.0.2.2 *.lab.test *.local",
		"aliases":      "shop.test web.shop.svc.cluster.local",
		"stub-domains": "org " + upstream + "\nexample.org 203.0.113.54:54 203.0.113.54\nloop " + dnsAddr,
	})
	s.expect(t, map[string]string{
		"A nas.lab.test.":    "192.0.2.1",
		"AAAA nas.lab.test.": "2001:db8::1",
		"PTR 2001:db8::1":    "nas.lab.test.",
		"A a.b.lab.test.":    "192.0.2.2",
		"AAAA a.lab.test.":   "",
		"A lab.test.":        "NXDOMAIN",
		"A nosuch@":          "NXDOMAIN",
		"A shop.test.":       "10.43.0.20, web@",
		"A web.example.org.": "198.51.100.81",
		"A a.loop.":          "SERVFAIL",
	})
	configure(s.server, nil)
	s.expect(t, map[string]string{"A web.example.org.": "198.51.100.80", "A nas.lab.test.": "NXDOMAIN"})
	configure(s.server, map[string]string{"upstreams": "203.0.113.54"})
	s.expect(t, map[string]string{"A web.example.org.": "198.51.100.81"})
}

func TestOutsideNamesWaitForTheSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := dns.New(dns.Config{Domain: "cluster.local", SettingsWait: time.Second}, slog.New(slog.DiscardHandler))
		time.AfterFunc(time.Second/2, func() { configure(server, map[string]string{"hosts": "192.0.2.1 nas"}) })
		query, _ := new(mdns.Msg).SetQuestion("nas.", mdns.TypeA).Pack()
		var reply mdns.Msg
		if err := reply.Unpack(server.ServeDatagram(t.Context(), query)); err != nil || len(reply.Answer) != 1 {
			t.Errorf("got %v: %v", &reply, err)
		}
	})
}

func TestResolverWithoutEDNSIsAskedOnce(t *testing.T) {
	s := newSite(t)
	var answered atomic.Int32
	s.serveUpstream(t, upstream, func(w mdns.ResponseWriter, q *mdns.Msg) {
		if q.IsEdns0() != nil {
			_ = w.WriteMsg(new(mdns.Msg).SetRcodeFormatError(q))
			return
		}
		answered.Add(1)
		world("198.51.100.80")(w, q)
	})
	s.expect(t, map[string]string{
		"A web.example.org.": "198.51.100.80", "A WEB.example.org.": "198.51.100.80", "A alias@": "198.51.100.80, web.example.org.",
	})
	if answered.Load() != 1 {
		t.Errorf("the resolver answered %d times", answered.Load())
	}
}

func TestRepeatedQueryAllocatesNothing(t *testing.T) {
	server := dns.New(dns.Config{Domain: "cluster.local"}, slog.New(slog.DiscardHandler))
	server.Update(entries())
	query, _ := new(mdns.Msg).SetQuestion("web.shop.svc.cluster.local.", mdns.TypeA).Pack()
	var answer []byte
	if n := testing.AllocsPerRun(1000, func() {
		query[0]++
		answer, _ = server.AnswerNow(answer[:0], query)
	}); n != 0 || answer[0] != query[0] {
		t.Errorf("%v allocations for %q", n, answer)
	}
}
