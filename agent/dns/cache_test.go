package dns

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"
)

func TestCachedAnswersAgeAndExpire(t *testing.T) {
	for name, c := range map[string]struct {
		rcode        int
		record       string
		ttl, seconds uint32
	}{
		"positive":               {dns.RcodeSuccess, "a.test. 7 A 192.0.2.1", 7, 7},
		"long positive":          {dns.RcodeSuccess, "a.test. 9000 A 192.0.2.1", 9000, 300},
		"TTL zero":               {dns.RcodeSuccess, "a.test. 0 A 192.0.2.1", 0, 0},
		"TTL with the sign bit":  {dns.RcodeSuccess, "a.test. 4000000000 A 192.0.2.1", 0, 0},
		"no such name":           {dns.RcodeNameError, "test. 60 SOA a. b. 1 1 1 1 4", 4, 4},
		"no such type":           {dns.RcodeSuccess, "test. 60 SOA a. b. 1 1 1 1 900", 60, 30},
		"negative without a SOA": {dns.RcodeNameError, "test. 60 NS a.", 0, 0},
		"failure":                {dns.RcodeServerFailure, "test. 60 SOA a. b. 1 1 1 1 60", 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			rr, err := dns.NewRR(c.record)
			if err != nil {
				t.Fatal(err)
			}
			msg := &dns.Msg{MsgHdr: dns.MsgHdr{Rcode: c.rcode}, Ns: []dns.RR{rr}}
			if rr.Header().Rrtype == dns.TypeA {
				msg.Answer = msg.Ns
				msg.Ns = nil
			}
			s := New(Config{Domain: "cluster.local"}, slog.New(slog.DiscardHandler))
			s.forwarder.Load().store(question{name: "a.test.", qtype: dns.TypeA}, msg)
			query, _ := new(dns.Msg).SetQuestion("A.test.", dns.TypeA).Pack()
			for half := range 2 * c.seconds {
				answer, _ := s.AnswerNow(nil, query)
				var got dns.Msg
				if got.Unpack(answer) != nil || got.Rcode != c.rcode || slices.Concat(got.Answer, got.Ns)[0].Header().Ttl != c.ttl-half/2 {
					t.Fatalf("%s after %d s: got %v", name, half/2, &got)
				}
				time.Sleep(time.Second / 2)
			}
			if _, ok := s.AnswerNow(nil, query); ok {
				t.Errorf("%s is cached for more than %d s", name, c.seconds)
			}
		})
	}
}

func TestCacheIsBounded(t *testing.T) {
	c := newCache[int](100_000)
	for i := range 5000 {
		key := fmt.Append(nil, i/2)
		c.put(key, i, 1000, time.Time{})
		if got, _ := c.get(key); got != i || len(c.entries) > 100 || i > 200 && len(c.entries) < 80 {
			t.Fatalf("after %d values: got %d, with %d entries", i, got, len(c.entries))
		}
	}
}
