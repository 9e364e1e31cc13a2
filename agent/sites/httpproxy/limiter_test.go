package httpproxy

import (
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/sites/routing"
)

func admitted(l *limiter, spec *routing.Limits, source string, addr netip.Addr, requests int) (n int) {
	for range requests {
		if done := l.admit(spec, source, addr); done != nil {
			done()
			n++
		}
	}
	return n
}

func TestRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l limiter
		spec := &routing.Limits{PerSecond: 10, PerMinute: 60, BurstFactor: 2}
		try := func(source, addr string) int { return admitted(&l, spec, source, netip.MustParseAddr(addr), 1000) }
		equal(t, "a burst", try("a", "2001:db8::1"), 21)
		equal(t, "the same /64", try("a", "2001:db8::2"), 0)
		equal(t, "another client", try("a", "192.0.2.1"), 21)
		equal(t, "another Ingress", try("b", "2001:db8::1"), 21)
		time.Sleep(500 * time.Millisecond)
		equal(t, "after half a second", try("a", "2001:db8::1"), 5)
		total := 0
		for range 60 {
			time.Sleep(time.Second)
			total += try("a", "2001:db8::1")
		}
		equal(t, "the rest of the minute's burst, and its rate", total, 121-26+60)
	})
}

func TestManyClientsTakeBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l limiter
		spec := &routing.Limits{PerMinute: 1, BurstFactor: 1}
		busy := netip.MustParseAddr("192.0.2.1")
		passed := 0
		addr := netip.MustParseAddr("10.0.0.0")
		for range 5 * maxRecentClients {
			addr = addr.Next()
			admitted(&l, spec, "a", addr, 1)
			passed += admitted(&l, spec, "a", busy, 1)
		}
		equal(t, "the requests of the busy client", passed, 2)
		equal(t, "the memory is bounded", len(l.recent)+len(l.older)+len(l.inFlight) <= 2*maxRecentClients, true)
	})
}

func TestRequestsInFlightOfAClient(t *testing.T) {
	s := newSite(t, Config{})
	arrived := make(chan bool)
	release := make(chan bool)
	s.pods("web", func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			arrived <- true
			<-release
		}
	})
	s.route(&routing.Rule{Backends: to("web"), Limits: &routing.Limits{InFlight: 1}})
	slow := make(chan reply)
	go func() { slow <- s.get("/slow") }()
	<-arrived
	s.get("/").want(503)
	close(release)
	(<-slow).want(200)
	eventually(t, "the place is free", func() bool { return s.get("/").status == 200 })
}
